//! A client of Quorate's locks that needs little processor time, because it shares the host with the nodes: it writes
//! requests as text, and reads only the parts of a response that it needs.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// An owner of locks with a connection of its own.
pub struct HttpOwner {
    stream: TcpStream,
    owner: String,
    received: Vec<u8>,
}

impl HttpOwner {
    pub async fn open(target: SocketAddr, owner: String) -> Result<Self, String> {
        let stream = TcpStream::connect(target).await.map_err(|error| format!("{target}: {error}"))?;
        stream.set_nodelay(true).map_err(|error| error.to_string())?;
        Ok(Self { stream, owner, received: Vec::new() })
    }

    /// Acquires a lock for 30 s, and waits up to a minute for it. Returns its token.
    pub async fn acquire(&mut self, lock: &str) -> Result<u64, String> {
        let body = format!(r#"{{"owner":"{}","ttl":"30s","wait":"1m"}}"#, self.owner);
        let answer = self.request("POST", &format!("/v1/locks/{lock}"), &body).await?;
        number(answer, "token").ok_or_else(|| format!("{lock} was not acquired: {answer}"))
    }

    pub async fn release(&mut self, lock: &str, token: u64) -> Result<(), String> {
        let path = format!("/v1/locks/{lock}?owner={}&token={token}", self.owner);
        let answer = self.request("DELETE", &path, "").await?;
        if answer == r#"{"released":true}"# { Ok(()) } else { Err(format!("{lock} was not released: {answer}")) }
    }

    /// Renews all locks of an owner, which need not be this one, for 30 s. Returns their number.
    pub async fn renew(&mut self, owner: &str) -> Result<u64, String> {
        let answer = self.request("POST", &format!("/v1/owners/{owner}/renew"), r#"{"ttl":"30s"}"#).await?;
        number(answer, "renewed").ok_or_else(|| format!("the locks of {owner} were not renewed: {answer}"))
    }

    /// Sends a request and returns the body of the response, which must be a JSON object without another one in it.
    async fn request(&mut self, method: &str, path: &str, body: &str) -> Result<&str, String> {
        let length = body.len();
        let request = format!("{method} {path} HTTP/1.1\r\nHost: bench\r\nContent-Length: {length}\r\n\r\n{body}");
        self.stream.write_all(request.as_bytes()).await.map_err(|error| error.to_string())?;
        self.received.clear();
        while !self.received.ends_with(b"}") {
            if self.stream.read_buf(&mut self.received).await.map_err(|error| error.to_string())? == 0 {
                return Err("the node closed a connection".to_owned());
            }
        }
        let response = str::from_utf8(&self.received).map_err(|error| error.to_string())?;
        response.split_once("\r\n\r\n").map(|(_, body)| body).ok_or_else(|| format!("unexpected response: {response}"))
    }
}

/// The value of a numeric field of a JSON object.
fn number(object: &str, field: &str) -> Option<u64> {
    let (_, value) = object.split_once(&format!(r#""{field}":"#))?;
    value.split([',', '}']).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    use super::*;

    /// Answers one request, in two parts.
    fn server(body: &'static str) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            assert!(stream.read(&mut [0; 4096]).unwrap() > 0);
            write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len()).unwrap();
            stream.flush().unwrap();
            stream.write_all(body.as_bytes()).unwrap();
        });
        address
    }

    #[tokio::test]
    async fn acquired_lock_has_a_token_and_a_refusal_is_an_error() {
        let open = async |body| HttpOwner::open(server(body), "a".to_owned()).await.unwrap();
        let mut owner = open(r#"{"acquired":true,"token":42,"expiresInSeconds":29.7}"#).await;
        assert_eq!(owner.acquire("x").await, Ok(42));
        let refusal = r#"{"acquired":false,"owner":"b","expiresInSeconds":9.0,"waiting":0,"delayedSeconds":0.0}"#;
        let error = open(refusal).await.acquire("x").await.unwrap_err();
        assert!(error.starts_with("x was not acquired: {\"acquired\":false"), "{error}");
        let error = open(r#"{"released":false}"#).await.release("x", 42).await.unwrap_err();
        assert!(error.starts_with("x was not released"), "{error}");
    }
}
