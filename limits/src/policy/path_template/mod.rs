//! Path templates, such as `/users/{id}/export`. They need [`EVERYDAY`](crate::base::level::EVERYDAY).

mod index;
mod readings;

use serde::{Deserialize, Serialize};

pub(crate) use self::index::TemplateIndex;
pub use self::readings::PATH_BYTES_MAX;
use self::readings::for_each_reading;
pub(crate) use self::readings::without_query;

const TEMPLATE_BYTES_MAX: usize = 256;

/// A valid template, as it was written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct PathTemplate(String);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    #[error("must start with /, as in /users/{{id}}/export")]
    NotAbsolute,
    #[error("has more than 256 bytes; replace segments by * or a final **")]
    TooLong,
    #[error("must not contain ? or #; remove the query and the fragment, which templates ignore")]
    Query,
    #[error("must not contain %; write the character itself, because paths are decoded")]
    Percent,
    #[error("has a segment that starts with a colon; write {{id}} instead of :id")]
    Colon,
    #[error("uses * or braces wrongly; write {{name}} or * for one whole segment, and ** only as the last segment")]
    Wildcard,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Segment<'a> {
    Literal(&'a str),
    One,
    Rest,
}

/// By how many of its [readings] a path matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PathMatch {
    Never,
    Sometimes,
    Always,
}

impl PathMatch {
    fn of(matching: usize, readings: usize) -> Self {
        match matching {
            0 => Self::Never,
            _ if matching < readings => Self::Sometimes,
            _ => Self::Always,
        }
    }
}

impl TryFrom<String> for PathTemplate {
    type Error = TemplateError;

    fn try_from(text: String) -> Result<Self, TemplateError> {
        Self::parse(&text)
    }
}

impl PathTemplate {
    /// # Errors
    /// The first rule that the text breaks.
    pub fn parse(text: &str) -> Result<Self, TemplateError> {
        let template = Self(text.to_owned());
        let is_misused = |segment: Segment<'_>| matches!(segment, Segment::Literal(it) if it.contains(['*', '{', '}']));
        if !text.starts_with('/') {
            Err(TemplateError::NotAbsolute)
        } else if text.len() > TEMPLATE_BYTES_MAX {
            Err(TemplateError::TooLong)
        } else if text.contains(['?', '#']) {
            Err(TemplateError::Query)
        } else if text.contains('%') {
            Err(TemplateError::Percent)
        } else if text.contains("/:") {
            Err(TemplateError::Colon)
        } else if template.segments().any(is_misused) || template.segments().rev().skip(1).any(|it| it == Segment::Rest)
        {
            Err(TemplateError::Wildcard)
        } else {
            Ok(template)
        }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The names in braces. They capture nothing.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.split('/').filter_map(name_in)
    }

    fn segments(&self) -> impl DoubleEndedIterator<Item = Segment<'_>> {
        self.0.split('/').filter(|text| !text.is_empty()).map(|text| match text {
            "**" => Segment::Rest,
            _ if text == "*" || name_in(text).is_some() => Segment::One,
            _ => Segment::Literal(text),
        })
    }

    pub(crate) fn matching(&self, path: &[u8]) -> PathMatch {
        let mut matching = 0;
        let readings = for_each_reading(path, &mut |segments| matching += usize::from(self.matches(segments)));
        readings.map_or(PathMatch::Sometimes, |readings| PathMatch::of(matching, readings))
    }

    fn matches(&self, path: &[&[u8]]) -> bool {
        let mut path = path.iter();
        for segment in self.segments() {
            match (segment, path.next()) {
                (Segment::Rest, _) => return true,
                (Segment::One, Some(_)) => {}
                (Segment::Literal(wanted), Some(found)) if wanted.as_bytes().eq_ignore_ascii_case(found) => {}
                _ => return false,
            }
        }
        path.next().is_none()
    }
}

/// Frameworks write `{path...}` or `{path:path}` for several segments. Such a name would silently take only one.
fn name_in(segment: &str) -> Option<&str> {
    let name = segment.strip_prefix('{')?.strip_suffix('}')?;
    (!name.is_empty() && name.chars().all(|it| it.is_ascii_alphanumeric() || matches!(it, '_' | '-'))).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matching(template: &str, path: &str) -> PathMatch {
        PathTemplate::parse(template).unwrap().matching(path.as_bytes())
    }

    #[test]
    fn syntax_of_other_routers_is_refused() {
        for (text, error) in [
            ("users/*", TemplateError::NotAbsolute),
            ("/users?id=*", TemplateError::Query),
            ("/a%20b", TemplateError::Percent),
            ("/users/:id", TemplateError::Colon),
            ("/files/*.pdf", TemplateError::Wildcard),
            ("/**/export", TemplateError::Wildcard),
            ("/files/{path...}", TemplateError::Wildcard),
            ("/files/{}", TemplateError::Wildcard),
            (&"/a".repeat(129), TemplateError::TooLong),
        ] {
            assert_eq!(PathTemplate::parse(text), Err(error), "{text}");
        }
    }

    #[test]
    fn path_matches_if_any_server_would_route_it() {
        let always = "/users/1/export //USERS//1/Export/ /users/1/export?a=/b /%75sers/1/%45xport \
            /users/a.b;c/export /users/%ff%/export http://host/users/1/export";
        let sometimes = r"/users/a%2Fb/export /users/1%2fexport /users/../export /x/../users/./1/export
            /users;a/1/export;b /users/..%2Fexport /users;a%2Fb/1/export /users/1/export%0A /users\1\export#
            /x/%2e%2e/users/1/export /x/..;/users/1/export /users/1/export#/x /users/a#b/export
            /users/1//../export //a@host/users/1/export# /too/../many;\readings%0A";
        let never = "/ /users/export /users//export /users/1/2/export /users/1/exports /users/1/export/x \
            /users/1%252Fexport /x?/users/1/export /users/1/export%3Fx";
        for (paths, expected) in
            [(always, PathMatch::Always), (sometimes, PathMatch::Sometimes), (never, PathMatch::Never)]
        {
            for path in paths.split_whitespace() {
                assert_eq!(matching("/users/{id}/export", path), expected, "{path}");
            }
        }
    }

    #[test]
    fn final_wildcard_takes_any_number_of_segments() {
        let matches = ["/files", "/files/a/b", "/filesx"].map(|path| matching("/Files/**", path));
        assert_eq!(matches, [PathMatch::Always, PathMatch::Always, PathMatch::Never]);
    }
}
