"""Tries to use ports without a login: stranger.py FORGED_PEM HOST:PORT... Prints the first way in of each port, as JSON.

Each protocol is tried in plaintext, with TLS, and with TLS and a certificate that another authority has signed.
"""

import json
import socket
import ssl
import struct
import sys
import zlib
from concurrent.futures import ThreadPoolExecutor


def framed(body):
    return struct.pack(">i", len(body)) + body


def read_frame(stream):
    (length,) = struct.unpack(">i", stream.read(4))
    return stream.read(length) if 0 < length < 1 << 20 else b""


def ask_kafka(key, version, body):
    def ask(connection, stream):
        connection.sendall(framed(struct.pack(">hhih", key, version, 4711, -1) + body))
        return read_frame(stream).startswith(struct.pack(">i", 4711))

    return ask


def list_znodes(connection, stream):
    connection.sendall(framed(struct.pack(">iqiq", 0, 0, 10000, 0) + framed(bytes(16)) + b"\0"))
    read_frame(stream)
    connection.sendall(framed(struct.pack(">ii", 1, 8) + framed(b"/") + b"\0"))
    return b"zookeeper" in read_frame(stream)


def ask_for_vote(connection, stream):
    vote = struct.pack(">iqqqqi", 0, 99, 0, 1, 1, 1)
    connection.sendall(struct.pack(">qq", -65536, 99) + framed(b"127.0.0.1:1") + framed(vote))
    return len(read_frame(stream)) >= 40


def follow_leader(connection, stream):
    connection.sendall(struct.pack(">iq", 16, 0) + framed(struct.pack(">qiq", 99, 0x10000, 0)) + struct.pack(">i", -1))
    return stream.read(4) == struct.pack(">i", 17)


def log_in_to_postgresql(connection, stream):
    body = struct.pack(">i", 3 << 16) + b"user\0postgres\0\0"
    connection.sendall(struct.pack(">i", len(body) + 4) + body)
    return stream.read(9) == b"R" + struct.pack(">ii", 8, 0)


def start_cql(connection, stream):
    connection.sendall(b"\4\0\0\0\1" + framed(b"\0\1\0\x0bCQL_VERSION\0\x053.0.0"))
    return stream.read(5) == b"\x84\0\0\0\2"


def greet_cassandra_server(connection, stream):
    flags = 12 << 24 | 12 << 16 | 12 << 8 | 1 << 4
    greeting = struct.pack(">II", 0xCA552DFA, flags) + b"\6\x7f\0\0\2\0\1"
    connection.sendall(greeting + struct.pack(">I", zlib.crc32(b"\xfa\x2d\x55\xca" + greeting)))
    return stream.read(3) == b"\0\0\0"


def get_page(connection, stream):
    """A demand for a password is no way in. Nor is a redirect to HTTPS, which is tried by itself."""
    host, port = connection.getpeername()
    connection.sendall(f"GET / HTTP/1.0\r\nHost: {host}:{port}\r\n\r\n".encode())
    status_line = stream.read(12)
    return status_line.startswith(b"HTTP/1.") and not status_line.endswith((b"307", b"401"))


PROTOCOLS = {
    "kafka metadata": ask_kafka(3, 4, struct.pack(">ib", -1, 0)),
    "kafka quorum": ask_kafka(55, 0, b"\0\2\x13__cluster_metadata\2\0\0\0\0\0\0\0"),
    "zookeeper client": list_znodes,
    "zookeeper election": ask_for_vote,
    "zookeeper peer": follow_leader,
    "postgresql": log_in_to_postgresql,
    "cql": start_cql,
    "cassandra peer": greet_cassandra_server,
    "http": get_page,
}


def is_answered(endpoint, transport, protocol):
    host, port = endpoint.split(":")
    try:
        with socket.create_connection((host, int(port)), timeout=4) as connection:
            if transport != "plaintext":
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
                if transport == "forged":
                    context.load_cert_chain(sys.argv[1])
                connection = context.wrap_socket(connection)
            with connection, connection.makefile("rb") as stream:
                return PROTOCOLS[protocol](connection, stream)
    except (OSError, struct.error):
        return False


def try_port(endpoint):
    for transport in ["plaintext", "tls", "forged"]:
        for protocol in PROTOCOLS:
            if is_answered(endpoint, transport, protocol):
                return f"{transport} {protocol}"
    return None


with ThreadPoolExecutor(32) as pool:
    print(json.dumps(dict(zip(sys.argv[2:], pool.map(try_port, sys.argv[2:])))))
