//! The server in the benches' pods. The first byte of a connection selects what it does.

use crate::Outcome;
use quorate_seams::TaskSet;
use std::io;
use std::net::Ipv4Addr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// The port on which pods listen.
pub(super) const PORT: u16 = 8080;

/// The pod sends its name and closes the connection.
pub(super) const NAME: u8 = b'N';
/// The pod sends its name and waits until the client closes the connection.
pub(super) const HOLD: u8 = b'H';
/// The pod sends data as fast as possible.
pub(super) const STREAM: u8 = b'S';
/// The pod echoes all data.
pub(super) const ECHO: u8 = b'E';
/// The first byte of an HTTP request.
const GET: u8 = b'G';

/// Serves until killed. Prints a line once it is listening.
pub(super) async fn serve(name: &str) -> Outcome<()> {
    let name = name.as_bytes().first().copied().unwrap_or(b'?');
    let (listener, connections) =
        (TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?, TaskSet::new());
    println!("ready");
    loop {
        let (stream, _) = listener.accept().await?;
        connections.spawn(async move {
            // This ends with an error if the client disconnects.
            let _ = answer(stream, name).await;
        });
    }
}

async fn answer(mut stream: TcpStream, name: u8) -> io::Result<()> {
    stream.set_nodelay(true)?;
    match stream.read_u8().await? {
        NAME => stream.write_all(&[name]).await,
        HOLD => {
            stream.write_all(&[name]).await?;
            stream.read_u8().await.map(drop)
        }
        STREAM => {
            let piece = vec![0; 256 * 1024];
            loop {
                stream.write_all(&piece).await?;
            }
        }
        ECHO => {
            let mut heard = [0; 4096];
            loop {
                match stream.read(&mut heard).await? {
                    0 => return Ok(()),
                    length => stream.write_all(&heard[..length]).await?,
                }
            }
        }
        GET => pages(stream).await,
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Answers each HTTP request with a page of 1 KiB.
async fn pages(mut stream: TcpStream) -> io::Result<()> {
    let head = "HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 1024\r\n\r\n";
    let page = [head.as_bytes(), &[b'.'; 1024]].concat();
    let (mut heard, mut request) = ([0; 4096], Vec::new());
    loop {
        match stream.read(&mut heard).await? {
            0 => return Ok(()),
            length => request.extend_from_slice(&heard[..length]),
        }
        // Clients do not send the next request before the response.
        if request.ends_with(b"\r\n\r\n") {
            request.clear();
            stream.write_all(&page).await?;
        }
    }
}
