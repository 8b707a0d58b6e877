// An application of Node.js for the proxy's tests: node app.js PORT NAME MOUNT. Each answer says in X-Node who gave it.
const {execFile} = require('child_process');
const crypto = require('crypto');
const http = require('http');
const {Readable} = require('stream');

const [port, name, mount] = process.argv.slice(2);
const counts = {};
const count = what => counts[what] = (counts[what] || 0) + 1;
const waiting = new Set();

function wait(response) {
  waiting.add(response);
  response.on('close', () => {
    waiting.delete(response);
    count('closed');
  });
}

function describe(request, response) {
  const hash = crypto.createHash('md5');
  let bytes = 0;
  request.on('data', part => {
    hash.update(part);
    bytes += part.length;
  });
  request.on(
      'end',
      () => response.end(JSON.stringify(
          {method: request.method, url: request.url, headers: request.headers, bytes, md5: hash.digest('hex')})));
}

const routes = {
  '/cached': (_, response) => response.end('cached\n'),
  '/served': (request, response) => request.resume().on('end', () => response.end(`${request.socket.served}`)),
  '/counts': (_, response) => response.end(JSON.stringify(counts)),
  '/sql': (_, response, query) => execFile(
      'sqlite3', ['-cmd', '.timeout 1000000', `${mount}/${query.get('db')}`, query.get('q')], {cwd: mount},
      (error, out, why) => response.writeHead(error ? 500 : 200).end(out + why)),
  '/download': (_, response, query) =>
      Readable.from(Array(+query.get('mib')).fill(Buffer.alloc(1 << 20))).pipe(response).on('finish', () => count('downloaded')),
  '/mirror': (request, response) => request.pipe(response),
  '/hang': (_, response) => wait(response),
  '/events': (_, response) => {
    response.writeHead(200, {'Content-Type': 'text/event-stream'}).flushHeaders();
    wait(response);
  },
  '/tell': (_, response, query) => {
    for (const other of waiting) other.write(`data: ${query.get('text')}\n\n`);
    response.end();
  },
  '/refuse': (_, response) => response.writeHead(413).end('too large'),
  '/raw': (request, _, query) => request.socket.end(query.get('text')),
  '/early': (request, response) => {
    response.writeHead(200).flushHeaders();
    request.pipe(response);
  },
  // As a worker does that ends: it closes the connection with the next request unread.
  '/deaf': (request, response) => request.resume().on('end', () => response.end(() => {
    request.socket._handle.readStop();
    setTimeout(() => request.socket.destroy(), 200);
  })),
  // As a server does that closes an idle connection just when a request comes.
  '/stale': (request, response) =>
      request.socket.served > 1 ? count('dropped') && request.socket.destroy() : response.end(),
};

const server = http.createServer({maxHeaderSize: 1 << 17}, (request, response) => {
  const [path, query] = request.url.split('?');
  count(path);
  if (query) count(request.url);
  request.socket.served = (request.socket.served || 0) + 1;
  response.setHeader('X-Node', name);
  (routes[path] || describe)(request, response, new URLSearchParams(query));
});
server.on('checkContinue', (request, response) => {
  if (!['/refuse', '/mute', '/early'].includes(request.url)) response.writeContinue();
  server.emit('request', request, response);
});
server.keepAliveTimeout = server.headersTimeout = server.requestTimeout = 0;

// A WebSocket that says the node's name, and then repeats each short message.
server.on('upgrade', (request, socket) => {
  const frame = text => Buffer.concat([Buffer.from([0x81, text.length]), Buffer.from(text)]);
  const accept = crypto.createHash('sha1')
                     .update(request.headers['sec-websocket-key'] + '258EAFA5-E914-47DA-95CA-C5AB0DC85B11')
                     .digest('base64');
  socket.write(Buffer.concat([
    Buffer.from(
        'HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n' +
        `Connection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`),
    frame(name)
  ]));
  let input = Buffer.alloc(0);
  socket.on('data', part => {
    input = Buffer.concat([input, part]);
    for (let end; input.length >= (end = 6 + (input[1] & 127)); input = input.subarray(end)) {
      socket.write(frame(input.subarray(6, end).map((byte, i) => byte ^ input[2 + i % 4])));
    }
  });
  socket.on('end', () => socket.end()).on('error', () => {}).on('close', () => count('closed'));
});
server.listen(port, '127.0.0.1');
