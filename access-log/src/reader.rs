//! Reads files into a [`Log`]. Each line may have another format.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use crate::common_format::{CommonEntry, CommonFormat};
use crate::error::{Error, Flaw, UnreadableLine, Warning};
use crate::input::decoded;
use crate::json_format::{JsonEntry, JsonFormat};
use crate::keys::{Field, Fields, Normalizers, Source, TIME, is_absent};
use crate::lines::{Line, Lines};
use crate::log::{Arrival, Log};
use crate::progress::Progress;
use crate::values::Column;

/// The default of [`Options::requests_max`].
pub const REQUESTS_MAX: u32 = 50_000_000;
const STANDARD_INPUT: &str = "-";

/// What to keep of a log.
#[derive(Clone, Debug)]
pub struct Options {
    /// The keys that policies use. Other values are not stored.
    pub keys: Vec<String>,
    /// At most one for each key.
    pub fields: Vec<Field>,
    /// Of all files together.
    pub requests_max: u32,
    /// They also apply to the values that `fields` give to built-in keys.
    pub normalizers: Normalizers,
}

/// Reads files, of which `-` is standard input, and shows the progress in a terminal.
///
/// # Errors
/// Those of [`Reader`].
pub fn read(files: &[PathBuf], options: &Options) -> Result<Log, Error> {
    let mut reader = Reader::new(options)?;
    // This also reports a missing file before the others are read.
    let lengths = files.iter().map(|path| length(path)).collect::<Result<Vec<_>, _>>()?;
    let progress = match lengths.into_iter().sum() {
        Some(total) => Progress::new("Reading", total),
        None => Progress::of_bytes("Reading"),
    };
    let mut seen = HashSet::new();
    for path in files {
        let name = path.to_string_lossy();
        if name == STANDARD_INPUT {
            reader.add(&name, &mut progress.track(io::stdin().lock()))?;
        } else {
            let file = File::open(path).map_err(|cause| read_error(&name, cause))?;
            reader.add(&name, &mut progress.track(file))?;
            if fs::canonicalize(path).is_ok_and(|path| !seen.insert(path)) {
                reader.log.warnings.push(Warning::RepeatedFile { file: name.into_owned() });
            }
        }
    }
    reader.finish()
}

/// `None` for a pipe.
fn length(path: &Path) -> Result<Option<u64>, Error> {
    let name = path.to_string_lossy();
    if name == STANDARD_INPUT {
        return Ok(None);
    }
    let metadata = fs::metadata(path).map_err(|cause| read_error(&name, cause))?;
    if metadata.is_dir() {
        return Err(read_error(&name, io::Error::other("it is a directory; name the access logs in it")));
    }
    Ok(metadata.is_file().then_some(metadata.len()))
}

fn read_error(file: &str, cause: io::Error) -> Error {
    Error::Read { file: file.to_owned(), cause }
}

/// Collects the requests of several streams.
pub struct Reader<'a> {
    options: &'a Options,
    fields: Fields<'a>,
    /// By key.
    sources: Vec<Source<'a>>,
    json: JsonFormat,
    log: Log,
    files: Vec<String>,
    first_unreadable: Option<UnreadableLine>,
}

/// What the lines of one file have shown so far.
#[derive(Default)]
struct FileState<'a> {
    name: &'a str,
    line: u64,
    common: CommonFormat,
    has_fractions: bool,
    /// A junk request also shows that this is an access log.
    has_known_format: bool,
    /// The first whole line that is in no known format.
    first_unknown: Option<UnreadableLine>,
}

impl<'a> Reader<'a> {
    /// # Errors
    /// A field is repeated, or names an unknown key.
    pub fn new(options: &'a Options) -> Result<Self, Error> {
        let fields = Fields::new(&options.fields)?;
        let sources: Vec<_> = options.keys.iter().map(|key| fields.source(key)).collect();
        let json = JsonFormat::new(fields.pointer(TIME), &sources);
        let columns = sources.iter().map(|_| Column::default()).collect();
        let attributes = sources.iter().map(|source| source.attribute).collect();
        let log = Log { columns, attributes, ..Log::default() };
        Ok(Self { options, fields, sources, json, log, files: Vec::new(), first_unreadable: None })
    }

    /// Reads one file, which may be gzipped or empty. Messages call it `name`.
    ///
    /// # Errors
    /// It cannot be read, is damaged or in no known format, or exceeds a bound.
    pub fn add(&mut self, name: &str, stream: &mut dyn Read) -> Result<(), Error> {
        self.files.push(name.to_owned());
        let requests_before = self.log.arrivals.len();
        let mut file = FileState { name, ..FileState::default() };
        match self.add_lines(&mut file, stream) {
            Err(Error::Read { file, cause }) if cause.kind() == ErrorKind::UnexpectedEof => {
                self.log.warnings.push(Warning::CutGzip { file });
            }
            result => result?,
        }
        self.log.has_whole_seconds |= self.log.arrivals.len() > requests_before && !file.has_fractions;
        match file.first_unknown {
            Some(first) if !file.has_known_format => Err(Error::UnknownFormat(first)),
            _ => Ok(()),
        }
    }

    fn add_lines(&mut self, file: &mut FileState<'_>, stream: &mut dyn Read) -> Result<(), Error> {
        let mut lines = Lines::new(decoded(Box::new(stream)).map_err(|cause| read_error(file.name, cause))?);
        loop {
            file.line += 1;
            match lines.read() {
                Ok(None) => return Ok(()),
                Ok(Some(Line { text: Some(b""), .. })) => {}
                Ok(Some(line)) => self.add_line(file, &line)?,
                Err(cause) => {
                    if lines.has_partial_line() {
                        self.skip(file, Flaw::Cut, false);
                    }
                    return Err(read_error(file.name, cause));
                }
            }
        }
    }

    fn add_line(&mut self, file: &mut FileState<'_>, line: &Line<'_>) -> Result<(), Error> {
        let entry = match Entry::parse(line, &mut file.common, &mut self.json) {
            Ok(entry) => entry,
            Err(flaw) => {
                self.skip(file, flaw, line.has_break);
                return Ok(());
            }
        };
        let max = self.options.requests_max;
        let row = u32::try_from(self.log.arrivals.len()).ok().filter(|row| *row < max);
        let row = row.ok_or_else(|| Error::TooManyRequests { file: file.name.to_owned(), line: file.line, max })?;
        let time_micros = entry.time_micros();
        self.log.arrivals.push(Arrival { time_micros, row });
        file.has_known_format = true;
        file.has_fractions |= !time_micros.is_multiple_of(1_000_000);
        for (key, source) in self.sources.iter().enumerate() {
            let Some(value) = entry.value(key, *source) else { continue };
            let value = self.options.normalizers.apply(source.attribute, &value);
            if !is_absent(&value) {
                let full = |_| Error::TooManyValues { key: self.options.keys[key].clone() };
                self.log.columns[key].set(row, &value).map_err(full)?;
            }
        }
        Ok(())
    }

    fn skip(&mut self, file: &mut FileState<'_>, flaw: Flaw, has_break: bool) {
        let is_cut = flaw == Flaw::Format && file.has_known_format && !has_break;
        let flaw = if is_cut { Flaw::Cut } else { flaw };
        let line = || UnreadableLine { file: file.name.to_owned(), line: file.line, flaw };
        self.log.unreadable += 1;
        self.first_unreadable.get_or_insert_with(line);
        if matches!(flaw, Flaw::Request) {
            file.has_known_format = true;
        } else if has_break {
            file.first_unknown.get_or_insert_with(line);
        }
    }

    /// Sorts the requests.
    ///
    /// # Errors
    /// There are none.
    pub fn finish(self) -> Result<Log, Error> {
        let mut log = self.log;
        if log.arrivals.is_empty() {
            let empty = || Error::Empty { files: self.files.join(", ") };
            return Err(self.first_unreadable.map_or_else(empty, Error::UnknownFormat));
        }
        log.warnings.extend(self.first_unreadable.map(|first| Warning::Unreadable { first, count: log.unreadable }));
        for field in &self.options.fields {
            let warning = match self.options.keys.iter().position(|key| *key == field.key) {
                Some(key) if log.values(key).len() == 0 => Warning::EmptyField { field: field.to_string() },
                None if !self.fields.is_known(&field.key) => Warning::UnusedField { field: field.to_string() },
                _ => continue,
            };
            log.warnings.push(warning);
        }
        log.columns.iter_mut().for_each(Column::drop_index);
        log.arrivals.sort_unstable();
        Ok(log)
    }
}

enum Entry<'a> {
    Common(CommonEntry<'a>),
    Json(JsonEntry<'a>),
}

impl<'a> Entry<'a> {
    fn parse(line: &Line<'a>, common: &mut CommonFormat, json: &'a mut JsonFormat) -> Result<Self, Flaw> {
        let text = line.text.ok_or(Flaw::Length)?;
        match common.parse(text, line.has_break) {
            Err(_) if text.ends_with(b"}") => json.parse(text).map(Self::Json),
            result => result.map(Self::Common),
        }
    }

    fn time_micros(&self) -> u64 {
        match self {
            Self::Common(entry) => entry.time_micros,
            Self::Json(entry) => entry.time_micros,
        }
    }

    fn value(&self, key: usize, source: Source<'_>) -> Option<Cow<'a, [u8]>> {
        match self {
            Self::Common(_) if source.pointer.is_some() => None,
            Self::Common(entry) => entry.value(source.attribute?),
            Self::Json(entry) => entry.value(key),
        }
    }
}
