"""Takes the real randomness and the real clock from OpenSSL, as `ssl`, `cryptography`, pyOpenSSL and aioquic use it.

The trace has no payloads, so random bytes alone do no harm.  But the length of an ECDSA signature depends on the key,
the nonce and the signed bytes.  Lengths decide where packets end, how QUIC paces them, and what a slow link delays.
So keys and nonces come from the seed.

OpenSSL compares certificates with the real clock, which is months ahead of the nodes' clocks.  A certificate that the
program makes would have expired by one clock, and a certificate from a file would not have begun by the other.  So
only the end of the peer's certificate is checked, with the node's clock.

A certificate that the run has not made comes from a file, and may end before the plan's start date.  It is checked as
if the run had begun on the first date, so that it is valid with each seed or with none.
"""

from __future__ import annotations

import _ssl
import ctypes
import math
import posix
import ssl
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import cache, partial, wraps
from random import Random
from typing import Any

from faults.streams import stream
from harness.backends.simulator.aio import running
from harness.backends.simulator.aio.after_import import after_import
from harness.plan.plan import Plan
from harness.plan.start_date import FIRST_DATE

NO_CHECK_TIME, HAS_EXPIRED = 0x200000, 10
"""X509_V_FLAG_NO_CHECK_TIME and X509_V_ERR_CERT_HAS_EXPIRED."""
ASYMMETRIC = "cryptography.hazmat.primitives.asymmetric"
RAW_KEY_BYTES = {"Ed25519": 32, "X25519": 32, "Ed448": 57, "X448": 56}

_random = Random(0)
"""The first value serves the imports that all runs share."""
_days_ahead = timedelta()
"""From the first date to the plan's start date."""
_ends_of_new_certificates: set[datetime] = set()
"""The last moment of each certificate that the nodes have signed."""


def begin(plan: Plan) -> None:
    """Call this in the process of a run, before its nodes start."""
    global _random, _days_ahead
    _days_ahead = plan.start_date - FIRST_DATE
    _random = stream(plan.seed, "openssl")


def install() -> None:
    if library := _libcrypto():
        library.RAND_set_rand_method(_RAND_METHOD)
        after_import(f"{ASYMMETRIC}.rsa", partial(_seed_rsa, library))
    after_import(f"{ASYMMETRIC}.ec", _seed_ecdsa)
    for name in RAW_KEY_BYTES:
        after_import(f"{ASYMMETRIC}.{name.lower()}", partial(_seed_raw_keys, name))
    after_import("cryptography.x509", _note_new_certificates)
    _check_dates_in_ssl()
    after_import("OpenSSL.crypto", lambda crypto: _skip_time_check(crypto.X509Store, lambda store: store))
    after_import("OpenSSL.SSL", lambda module: _skip_time_check(module.Context, module.Context.get_cert_store))
    after_import("aioquic.tls", _check_dates_in_aioquic)


def _seeded() -> Random | None:
    return None if running.node is None else _random


def _replace(owner: object, name: str, seeded: Callable[..., Any]) -> None:
    """In a node's code, `seeded` is called instead, with the real function as its first argument."""
    real = getattr(owner, name)

    @wraps(real)
    def either(*args: Any, **options: Any) -> Any:
        if _seeded():
            return seeded(real, *args, **options)
        return real(*args, **options)

    setattr(owner, name, either)


def _bytes(size: int) -> bytes:
    random = _seeded()
    return random.randbytes(size) if random else posix.urandom(size)


def _fill_buffer(buffer: int, size: int) -> int:
    ctypes.memmove(buffer, _bytes(size), size)
    return 1


_fill = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int)(_fill_buffer)
_succeed = ctypes.CFUNCTYPE(ctypes.c_int)(lambda: 1)
_RAND_METHOD = (ctypes.c_void_p * 6)(
    *(ctypes.cast(call, ctypes.c_void_p) if call else None for call in (_succeed, _fill, 0, _succeed, _fill, _succeed))
)
"""OpenSSL's struct of the functions seed, bytes, cleanup, add, pseudorand and status."""


def _libcrypto() -> ctypes.CDLL | None:
    """Return the OpenSSL of the module `ssl`, unless this build of Python hides it.  `cryptography` hides its own."""
    with suppress(OSError):
        library = ctypes.CDLL(getattr(_ssl, "__file__", None))
        if hasattr(library, "RAND_set_rand_method"):
            library.BN_new.restype = ctypes.c_void_p
            return library
    return None


def _seed_raw_keys(name: str, module: Any) -> None:
    kind = getattr(module, f"{name}PrivateKey")
    _replace(kind, "generate", lambda _: kind.from_private_bytes(_bytes(RAW_KEY_BYTES[name])))


def _seed_ecdsa(ec: Any) -> None:
    def generate(_: object, curve: Any, backend: object = None) -> Any:
        size = curve.key_size // 8 - 1  # one byte less keeps the secret below the order of each curve
        secret = 1 + int.from_bytes(_bytes(size))
        return ec.derive_private_key(secret, curve)

    @cache
    def has_rfc_6979() -> bool:
        from cryptography.hazmat.backends.openssl import backend

        return bool(getattr(backend, "ecdsa_deterministic_supported", bool)())

    def without_nonce(real: Any, self: Any, *args: Any, **options: Any) -> None:
        real(self, *args, **options)
        self._deterministic_signing = has_rfc_6979()

    _replace(ec, "generate_private_key", generate)
    _replace(ec.ECDSA, "__init__", without_nonce)


def _seed_rsa(library: ctypes.CDLL, rsa: Any) -> None:
    """An RSA key has a fixed length.  But an ECDSA signature may cover it, as in a chain with both kinds of keys."""

    def prime(bits: int) -> int:
        number = ctypes.c_void_p(library.BN_new())
        digits = ctypes.create_string_buffer(bits // 8 + 1)
        library.BN_generate_prime_ex(number, bits, 0, None, None, None)
        library.BN_bn2binpad(number, digits, len(digits))
        library.BN_free(number)
        return int.from_bytes(digits.raw)

    def generate(real: Any, public_exponent: int, key_size: int, backend: object = None) -> Any:
        if public_exponent not in (3, 65537) or key_size < 1024:
            return real(public_exponent, key_size)
        p = q = 1
        while p == q or math.gcd(public_exponent, (p - 1) * (q - 1)) != 1:
            p, q = prime(key_size - key_size // 2), prime(key_size // 2)
        d = pow(public_exponent, -1, math.lcm(p - 1, q - 1))
        public = rsa.RSAPublicNumbers(public_exponent, p * q)
        numbers = rsa.RSAPrivateNumbers(p, q, d, d % (p - 1), d % (q - 1), pow(q, -1, p), public)
        return numbers.private_key(unsafe_skip_rsa_key_validation=True)

    _replace(rsa, "generate_private_key", generate)


def _note_new_certificates(x509: Any) -> None:
    def sign(real: Any, *args: Any, **options: Any) -> Any:
        certificate = real(*args, **options)
        _ends_of_new_certificates.add(certificate.not_valid_after_utc)
        return certificate

    _replace(x509.CertificateBuilder, "sign", sign)


def _now_for_certificate(end: datetime) -> datetime:
    """Return the time with which the certificate that ends at `end` is compared."""
    now = datetime.now(UTC)
    return now if end in _ends_of_new_certificates else now - _days_ahead


def check_expiry(connection: Any) -> None:
    """Raise OpenSSL's error if the peer's certificate has expired.  Only a verified certificate has fields."""
    if not _seeded():
        return
    certificate = connection.getpeercert(False) or {}
    if "notAfter" not in certificate:
        return
    end = datetime.fromtimestamp(ssl.cert_time_to_seconds(certificate["notAfter"]), UTC)
    if end < _now_for_certificate(end):
        why = "certificate has expired"
        error = ssl.SSLCertVerificationError(1, f"[SSL: CERTIFICATE_VERIFY_FAILED] certificate verify failed: {why}")
        error.library, error.reason = "SSL", "CERTIFICATE_VERIFY_FAILED"
        error.verify_code, error.verify_message = HAS_EXPIRED, why
        raise error


def _check_dates_in_ssl() -> None:
    def wrap(real: Any, context: ssl.SSLContext, *args: Any, **options: Any) -> Any:
        context.verify_flags |= NO_CHECK_TIME
        return real(context, *args, **options)

    def shake_hands(real: Any, connection: ssl.SSLObject) -> None:
        real(connection)
        check_expiry(connection)

    _replace(ssl.SSLContext, "_wrap_bio", wrap)
    _replace(ssl.SSLObject, "do_handshake", shake_hands)


def _skip_time_check(kind: type, store_of: Callable[[Any], Any]) -> None:
    def create(real: Any, self: object, *args: Any, **options: Any) -> None:
        real(self, *args, **options)
        store_of(self).set_flags(NO_CHECK_TIME)

    _replace(kind, "__init__", create)


def _check_dates_in_aioquic(tls: Any) -> None:
    def verify(real: Any, certificate: Any, *args: Any, **options: Any) -> None:
        clock = tls.utcnow
        now = _now_for_certificate(certificate.not_valid_after_utc)
        tls.utcnow = lambda: max(now, certificate.not_valid_before_utc)
        try:
            real(certificate, *args, **options)
        finally:
            tls.utcnow = clock

    _replace(tls, "verify_certificate", verify)
