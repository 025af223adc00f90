//! How `_lib/webhdfs.pl` interprets the responses of several NameNodes.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

use crate::support::golden::project_path;

const ACTIVE: &str = "200 OK\r\n\r\n{\"boolean\":true}";
const STANDBY: &str =
    "403 Forbidden\r\n\r\n{\"exception\":\"StandbyException\",\"message\":\"not supported\"}";
const STARTING: &str = "403 Forbidden\r\n\r\n{\"exception\":\"RetriableException\",\"message\":\"Namenode is in startup mode\"}";
const SAFE_MODE: &str = "403 Forbidden\r\n\r\n{\"exception\":\"RetriableException\",\"message\":\"Name node is in safe mode\"}";
const FOREIGN: &str = "500 Server Error\r\n\r\n<html>";

/// Starts a server that sends this response once, and returns its address.
fn serve_response(response: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        let (mut client, _) = listener.accept().unwrap();
        let mut lines = BufReader::new(&client).lines();
        lines.find(|line| line.as_ref().unwrap().is_empty());
        write!(client, "HTTP/1.1 {response}").unwrap();
    });
    address
}

/// `change_hdfs` retries after "no NameNode" and "safe mode", and after nothing else.
#[test]
fn only_an_active_namenode_decides_the_result() {
    for (responses, code, text) in [
        ([STANDBY, ACTIVE], 0, "{\"boolean\":true}"),
        ([STARTING, ACTIVE], 0, "{\"boolean\":true}"),
        ([STANDBY, STARTING], 1, "no NameNode"),
        ([SAFE_MODE, STARTING], 1, "safe mode"),
        ([STANDBY, FOREIGN], 1, "status 500"),
    ] {
        let output = Command::new("perl")
            .arg(project_path("templates/_lib/webhdfs.pl"))
            .arg(responses.map(serve_response).join(" "))
            .args(["PUT", "/flink", "op=MKDIRS"])
            .output()
            .unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        assert_eq!(output.status.code(), Some(code), "{responses:?}");
        assert!(printed.contains(text), "{responses:?}: {printed}");
    }
}
