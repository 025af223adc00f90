// A web server that has no handler for SIGTERM, and accepts only the names of its site, as Django does.
const http = require("http");
const { version, names, address } = require("./settings.json");

const server = http.createServer((request, response) => {
  if (!names.includes(request.headers.host)) {
    response.writeHead(400).end();
  } else if (request.method === "POST") {
    request.resume();
    setTimeout(() => response.end(`${version}\n`), 3000);
  } else {
    response.end(JSON.stringify({ version, instance: process.env.APP_HOST, ...request.headers }));
  }
});
server.on("upgrade", (request, socket) => {
  // The load balancer checks this answer (RFC 6455, section 4.2.2).
  const key = request.headers["sec-websocket-key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
  const accept = require("crypto").createHash("sha1").update(key).digest("base64");
  socket.on("error", () => {});
  socket.on("end", () => socket.end());
  socket.write(`HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`);
  socket.pipe(socket);
});
server.listen(process.env.HTTP_PORT, address);
