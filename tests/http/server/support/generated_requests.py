"""What a client might send on one connection: a few requests, often odd or damaged, and split at any byte."""

from __future__ import annotations

from itertools import pairwise
from random import Random

from slimjobs.http.server.request_head import HEAD_BYTES, HEAD_LINES

ODD = 0.04  # how often a part takes one of its odd forms

METHODS = (b"GET", b"POST", b"PUT", b"DELETE", b"HEAD", b"OPTIONS")
ODD_METHODS = (b"get", b"Post", b"BREW", b"CONNECT", b"PRI", b"SETUP", b"SOURCE", b"M-SEARCH", b"", b"G(T", b" GET")
TARGETS = (b"/", b"/health", b"/job/a%20b?x=1&y=%ff", b"*", b"http://a.test/b?c", b"HTTPS://a.test:1", b"http://a?b")
ODD_TARGETS = (b"", b"a", b"a.test:80", b"ftp://a/", b"//a", b"/a#b", b"/a b", b"/\xc3\xa9", b'/{"|^}', b"*a", b" /")
VERSIONS = (b"HTTP/1.1", b"HTTP/1.1", b"HTTP/1.1", b"HTTP/1.0")
ODD_VERSIONS = (
    b"HTTP/1.2",
    b"HTTP/2.0",
    b"HTTP/0.9",
    b"RTSP/1.0",
    b"ICE/1.0",
    b"http/1.1",
    b"HTTP/1.10",
    b"HTTP/1",
    b"",
)
FIELDS = (
    *(b"Accept: */*", b"X-Empty:", b"x-blank: \t", b"X-Tight:a", b"X-Wide: \t a \t b \t", b"Cookie: a=\xff\x80; b=:"),
    *(b"Connection: keep-alive", b"Connection: close", b"connection: TE, Close\t", b"Connection: closed"),
    *(b"Connection: Upgrade", b"Upgrade: h2c", b"connection: upgrade\r\nupgrade: websocket", b"Upgrade:"),
    *(b"Proxy-Connection: close", b"Proxy-Connection: upgrade", b"Expect: 100-continue", b"expect: a, 100-Continue"),
    *(b"Content-Length-X: 1", b"X-Content-Length: 1", b"X: content-length: 1", b"Transfer-Encodings: chunked"),
)
ODD_FIELDS = (
    *(
        b"Host: b",
        b": a",
        b"a",
        b"a : b",
        b"a b: c",
        b" a: b",
        b"a:\r\n b",
        b"a: b\r\n\tc",
        b"a: b\nc: d",
        b"a: b\rc: d",
    ),
    *(b"a: \0", b"a: \x01", b"a: b\x0b", b"a: \x0cb", b"a: \x7f", b"\xe9: a", b"\r", b"connection : close"),
    *(b"Content-Length: 0", b"Content-Length: 3", b"Content-Length : 3", b"Transfer-Encoding: chunked"),
    *(b"Content-Length: x", b"Transfer-Encoding: identity", b"Transfer-Encoding:", b"Transfer-Encoding : chunked"),
)
LENGTHS = (b" #", b" #", b"#", b"\t# \t", b" 00#", b" #, #", b" #,#\r\nContent-Length: #")
ODD_LENGTHS = (b"", b" +#", b" -#", b" 0x#", b" #,", b" # #", b" #, 0#", b" #, 1#", b" #\x0b", b" #.0", b" #_0")
CODINGS = (b" chunked", b" chunked", b"Chunked", b"\tCHUNKED \t")
ODD_CODINGS = (b" gzip, chunked", b" chunked, gzip", b" chunked, chunked", b" chunked,", b" xchunked", b" chunked;a")
SIZES = (b"%x", b"%x", b"%X", b"%020x", b"%x \t", b"%x;a", b"%x;a=b;c", b'%x;a="b;\\" c"', b"%x; a = b ", b"%x;")
ODD_SIZES = (b"%021x", b"0x%x", b"+%x", b" %x", b"%x ;a", b"%x_0", b"%x\n", b"%x;a\nb", b"%x;a\rb", b"%x\r", b"f%016x")
CONTENTS = (b"{}", b"a", b"\r\n", b"0\r\n\r\n", b"GET /inside HTTP/1.1\r\nHost: a\r\n\r\n", b"x" * 26, b"y" * 1500)
INSERTED = (b"\r", b"\n", b"\r\n", b"\r\n\r\n", b" ", b"\t", b":", b",", b";", b"0", b"\0")


def generate(random: Random) -> list[bytes]:
    """The portions in which the input of one connection arrives."""
    sent = bytearray().join(_request(random) for _ in range(random.randint(1, 3)))
    for _ in range(random.choice((0, 0, 0, 1, 1, 3))):
        _damage(random, sent)
    if len(sent) < 400 and random.random() < 0.2:
        cuts = list(range(len(sent)))
    else:
        cuts = [random.randint(0, len(sent)) for _ in range(random.choice((0, 1, 2, 10)))]
    return [bytes(sent[start:end]) for start, end in pairwise(sorted({0, *cuts, len(sent)}))]


def _pick(random: Random, usual: tuple[bytes, ...], odd: tuple[bytes, ...]) -> bytes:
    return random.choice(odd if random.random() < ODD else usual)


def _request(random: Random) -> bytes:
    method = _pick(random, METHODS, ODD_METHODS)
    target = _pick(random, TARGETS, ODD_TARGETS)
    version = _pick(random, VERSIONS, ODD_VERSIONS)
    fields = [_pick(random, (b"Host: a",), (b"X: no host",)), *_fields(random)]
    kind = random.choice(("none", "sized", "sized", "chunked"))
    body = b""
    if kind == "sized":
        body = b"".join(random.choices(CONTENTS, k=random.randint(0, 2)))
        length = _pick(random, LENGTHS, (*ODD_LENGTHS, b" " + b"0" * 19 + b"#"))
        fields.append(b"Content-Length:" + length.replace(b"#", b"%d" % len(body)))
    elif kind == "chunked":
        body = _chunked_body(random)
        fields.append(b"Transfer-Encoding:" + _pick(random, CODINGS, ODD_CODINGS))
    random.shuffle(fields)
    before = _pick(random, (b"",), (b"\r\n", b"\r\n\r\n", b"\n", b"\r"))
    return before + b"\r\n".join((b" ".join((method, target, version)), *fields, b"", body))


def _fields(random: Random) -> list[bytes]:
    fields = [_pick(random, FIELDS, ODD_FIELDS) for _ in range(random.randint(0, 3))]
    if random.random() < ODD / 4:
        fields.append(b"X-Long: " + _near_the_limit(random))
    if random.random() < ODD / 4:
        fields += [b"a: b"] * random.randint(HEAD_LINES - 8, HEAD_LINES)
    return fields


def _chunked_body(random: Random) -> bytes:
    body = b""
    for content in (*random.choices(CONTENTS, k=random.randint(0, 3)), b""):
        body += _pick(random, SIZES, ODD_SIZES) % len(content)
        if random.random() < ODD / 4:
            body += b";" + _near_the_limit(random)
        body += b"\r\n"
        if content:
            body += content + _pick(random, (b"\r\n",), (b"", b"\n", b"\r", b"x\r\n"))
    trailers = _fields(random) if random.random() < 0.5 else []
    return body + b"".join(line + _pick(random, (b"\r\n",), (b"\n",)) for line in (*trailers, b""))


def _near_the_limit(random: Random) -> bytes:
    return b"x" * (HEAD_BYTES + random.choice((random.randint(-150, 5), random.randint(-20, 0), 2000)))


def _damage(random: Random, sent: bytearray) -> None:
    """Insert, replace, remove or repeat a few bytes, or cut off the end."""
    start = random.randint(0, len(sent))
    line_end = sent.find(b"\r\n", start)
    if line_end >= 0 and random.random() < 0.5:  # parsers differ most around the ends of lines
        start = line_end + random.randint(0, 2)
    end = start + random.choice((0, 1, 1, 2, 20))
    replacements = (b"", random.randbytes(1), random.choice(INSERTED), sent[start:end] * 2)
    if random.random() < 0.1:
        del sent[start:]
    else:
        sent[start:end] = random.choice(replacements)
