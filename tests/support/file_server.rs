//! A web server on loopback that stands in for the download sites of upstream projects.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};

/// Serves the files of a folder until the test's process ends, and returns the address, such as
/// `http://127.0.0.1:4711`. Only the last segment of a request's path is used.
pub fn serve_files(folder: PathBuf) -> String {
    serve_files_at("127.0.0.1", folder)
}

/// Like [`serve_files`], but listens on `ip`.
pub fn serve_files_at(ip: &str, folder: PathBuf) -> String {
    let listener = TcpListener::bind((ip, 0)).unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let folder = folder.clone();
            std::thread::spawn(move || send_file(stream, &folder));
        }
    });
    address
}

fn send_file(mut stream: TcpStream, folder: &Path) -> io::Result<u64> {
    let lines = BufReader::new(&stream).lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let path = head.first().and_then(|line| line.split(' ').nth(1));
    let name = path
        .and_then(|path| path.rsplit('/').next())
        .unwrap_or_default();

    let Ok(mut file) = File::open(folder.join(name)) else {
        write!(
            stream,
            "HTTP/1.1 404 Not Found\r\nConnection: close\r\n\r\n"
        )?;
        return Ok(0);
    };
    let length = file.metadata()?.len();
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    )?;
    io::copy(&mut file, &mut stream)
}
