"""Searches files and a backup's objects for bytes, also inside zstd frames and under the backup's encryption.

It reads no catalog, so it also sees what nothing refers to (docs/internals/backup.md section 2).
"""

import contextlib
import ctypes
import hmac
from ctypes import c_char_p, c_int, c_size_t, c_void_p

ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"
CONTENT_BYTES_MAX = 32 << 20
NONCE_BYTES, TAG_BYTES, TRAILER_BYTES = 12, 16, 16
# A page may be compressed against its former image. Zeros in that place leave all that is new in it.
NO_IMAGE = bytes(65536)


def _function(library, name, result, *arguments):
    function = getattr(ctypes.CDLL(library), name)
    function.restype, function.argtypes = result, arguments
    return function


_zstd, _crypto = "libzstd.so.1", "libcrypto.so.3"
_frame_bytes = _function(_zstd, "ZSTD_findFrameCompressedSize", c_size_t, c_char_p, c_size_t)
_content_bytes = _function(_zstd, "ZSTD_getFrameContentSize", ctypes.c_uint64, c_char_p, c_size_t)
_decompress = _function(_zstd, "ZSTD_decompress_usingDict", c_size_t, c_void_p, *[c_char_p, c_size_t] * 3)
_decompressor = _function(_zstd, "ZSTD_createDCtx", c_void_p)()
_cipher = _function(_crypto, "EVP_CIPHER_CTX_new", c_void_p)()
_aes_ctr = _function(_crypto, "EVP_aes_256_ctr", c_void_p)()
_begin = _function(_crypto, "EVP_DecryptInit", c_int, c_void_p, c_void_p, c_char_p, c_char_p)
_update = _function(_crypto, "EVP_DecryptUpdate", c_int, c_void_p, c_char_p, c_void_p, c_char_p, c_int)


def holds(data, marker):
    if marker in data:
        return True
    at = -1
    while (at := data.find(ZSTD_MAGIC, at + 1)) >= 0:
        rest = data[at:]
        size, content_size = _frame_bytes(rest, len(rest)), _content_bytes(rest, len(rest))
        if size <= len(rest) and content_size <= CONTENT_BYTES_MAX:
            content = ctypes.create_string_buffer(content_size)
            _decompress(_decompressor, content, content_size, rest, size, NO_IMAGE, len(NO_IMAGE))
            if holds(content.raw, marker):
                return True
    return False


def _decrypt(key, sealed):
    """GCM encrypts in counter mode from 2 on, so this need not know where the piece ends."""
    plain = ctypes.create_string_buffer(len(sealed) - NONCE_BYTES)
    _begin(_cipher, _aes_ctr, key, sealed[:NONCE_BYTES] + b"\0\0\0\2")
    _update(_cipher, plain, ctypes.byref(c_int()), sealed[NONCE_BYTES:], len(plain))
    return plain.raw


def _pieces(key, data):
    while len(data) > TRAILER_BYTES:
        plain = _decrypt(key, data)
        size = _frame_bytes(plain, len(plain))
        assert size <= len(plain), "a piece cannot be decrypted"
        yield plain[:size]
        data = data[NONCE_BYTES + size + TAG_BYTES:]


def objects_with(marker, objects, secret=None):
    """`objects` has the bytes of all objects by key. Returns keys."""
    if secret:
        wrapping = hmac.digest(hmac.digest(b"litefs secret 1", secret.encode(), "sha256"), b"backup\1", "sha256")
        wrapped = objects["format"].decode().split("\nkey ")[1].split()[0]
        data_key = _decrypt(wrapping, bytes.fromhex(wrapped))[:-TAG_BYTES]
        objects = {key: b"".join(_pieces(hmac.digest(data_key, key.encode(), "sha256"), data))
                   if key.startswith(("log/", "data/", "catalog/")) else data for key, data in objects.items()}
    return sorted(key for key, data in objects.items() if holds(data, marker))


def files_below(directory):
    """The bytes of each file by its relative path."""
    found = {}
    for path in directory.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            if path.is_file():
                found[str(path.relative_to(directory))] = path.read_bytes()
    return found


def files_with(marker, directory):
    return objects_with(marker, files_below(directory))
