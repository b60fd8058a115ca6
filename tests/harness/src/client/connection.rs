//! Connections that a test keeps open.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Opens a connection, sends one request over it, and returns it open. If the node refuses the connection, returns the
/// beginning of the status line instead, or an empty text if there is no response.
pub async fn open_connection(target: SocketAddr) -> Result<TcpStream, String> {
    let mut stream = TcpStream::connect(target).await.unwrap();
    // The node may refuse and close the connection before it reads this.
    let _ = stream.write_all(b"GET /health HTTP/1.1\r\nhost: n\r\n\r\n").await;
    let mut response = [0; 12];
    match stream.read_exact(&mut response).await {
        Ok(_) if &response == b"HTTP/1.1 200" => Ok(stream),
        Ok(_) => Err(String::from_utf8_lossy(&response).into_owned()),
        Err(_) => Err(String::new()),
    }
}
