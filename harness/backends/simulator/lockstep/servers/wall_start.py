"""Starts the wall clocks of native servers at a time at which the subject's certificates are valid.

Such a program checks a certificate with its own code, so only its clock can satisfy it.  The time follows from the
certificates alone, and never from the real date.  It is no part of the plan, so that a stored plan still runs after
the certificates were renewed.

The clocks have a usual start, which stays if it suits the certificates.  Otherwise they start at the nearest time
that leaves room for a skew in both directions.

A project may also have certificates that no node uses, such as an expired one for a unit test.  So the certificates
are taken in the order of how likely they are in use, and one is left out if it is not valid together with those before.

An adapter may make certificates while the nodes are set up, and it does so by the real clock.  So the start may move
again until each first node has booted.  No server has run by then.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from harness.backends.simulator.host import WALL_START_NS
from harness.plan.limits import SECOND
from harness.plan.start_date import DAY_NS, LAST_DATE, midnight_ns
from harness.subjects.certificates import (
    LIKELY_NAME,
    Certificate,
    certificates_at,
    certificates_in,
    is_of_the_system,
    small_file,
)
from harness.subjects.images.cache import Image
from harness.subjects.own_code import adapter_files
from harness.subjects.subject import Subject
from harness.support.named import root_of
from harness.support.places import ROOT

HOUR_NS = 3600 * SECOND
ROOM_NS, ROOM_MIN_NS = 2 * DAY_NS, 2 * HOUR_NS
"""The room for skews on each side of a moved start, and the least with which the usual start stays."""
LIFETIME_MIN_NS = 600 * SECOND
"""A certificate with a shorter life was made to be expired."""
MODULES_MAX = 100


class Validity(NamedTuple):
    """The time in which all of `certificates` are valid."""

    begin_ns: int = WALL_START_NS
    end_ns: int = 1 << 63
    certificates: tuple[Certificate, ...] = ()

    @property
    def length_ns(self) -> int:
        return self.end_ns - self.begin_ns

    def narrowed_to(self, certificate: Certificate) -> Validity:
        begin_ns, end_ns = max(self.begin_ns, certificate.begin_ns), min(self.end_ns, certificate.end_ns)
        return Validity(begin_ns, end_ns, (*self.certificates, certificate))


def common_validity(certificates: Iterable[Certificate], is_named: Callable[[Certificate], bool]) -> Validity:
    """Certificates that the subject names come first, and among equals the newest.  Short-lived ones come last."""

    def rank(certificate: Certificate) -> tuple[bool, bool, int, Certificate]:
        is_short = certificate.end_ns - certificate.begin_ns < 2 * ROOM_MIN_NS
        return not is_named(certificate), is_short, -certificate.begin_ns, certificate

    common = Validity()
    for certificate in sorted(set(certificates), key=rank):
        own_ns = Validity().narrowed_to(certificate).length_ns
        if own_ns < LIFETIME_MIN_NS or certificate.begin_ns > midnight_ns(LAST_DATE):
            continue
        narrowed = common.narrowed_to(certificate)
        if narrowed.length_ns >= min(2 * ROOM_MIN_NS, common.length_ns, own_ns):
            common = narrowed
    return common


def start_within(validity: Validity, usual_ns: int) -> int:
    """Return the Unix time at which the clocks start.  A moved start is a midnight or a full hour, if there is room."""
    has_begun = all(certificate.begin_ns <= usual_ns - ROOM_MIN_NS for certificate in validity.certificates)
    if has_begun and usual_ns + ROOM_MIN_NS <= validity.end_ns:
        return usual_ns
    room_ns = min(ROOM_NS, validity.length_ns // 2)
    nearest_ns = min(max(usual_ns, validity.begin_ns + room_ns), validity.end_ns - room_ns)
    step_ns = next(step_ns for step_ns in (DAY_NS, HOUR_NS, SECOND) if 2 * step_ns <= room_ns)
    return nearest_ns - nearest_ns % step_ns


class WallStart:
    """The start of the wall clocks of one run.  `mounted` are the files of this machine that containers get."""

    def __init__(self, subject: Subject, images: Iterable[Image] = (), mounted: Iterable[Path] = ()) -> None:
        self._subject, self._images, self._mounted = subject, list(images), list(mounted)
        self._built_ns = max((image.created_ns for image in self._images), default=0)
        # An image may have a certificate that the search does not find, and that began with the build.
        self._usual_ns = max(WALL_START_NS, (self._built_ns // DAY_NS + 1) * DAY_NS)
        self._found: list[Certificate] | None = None
        self._names = b""
        self._given: set[Certificate] = set()
        self._named_paths: set[str] = set()
        self._validity: Validity | None = None
        self._delay_ns = 0

    @property
    def start_ns(self) -> int:
        return start_within(self._common_validity(), self._usual_ns) + self._delay_ns

    def ahead_ns(self) -> int:
        """Return how far the start is after WALL_START_NS."""
        return self.start_ns - WALL_START_NS

    def add_given(self, folders: Iterable[Path], words: Iterable[str] = ()) -> None:
        """Count the certificates that the adapter gives to a node: in these folders, and by its commands' words."""
        paths = list(folders)
        for word in words:
            self._given.update(certificates_in(word.encode(errors="replace"), "a command or a variable"))
            for name in set(re.split(r"[\s=,:;'\"]", word)) - self._named_paths:
                self._named_paths.add(name)
                if name.startswith("/") and LIKELY_NAME.search(Path(name).name) and _is_searched(Path(name)):
                    paths.append(Path(name))
        for path in paths:
            self._given.update(certificates_at(path))
        self._validity = None

    def delay_for_second_start(self, kept_files: Path) -> None:
        """Start a day later, or else halfway to the end of a certificate, which the first start may also have made."""
        first_ns = self.start_ns
        ends = [self._common_validity().end_ns, *(made.end_ns for made in certificates_at(kept_files))]
        halves = [(end_ns - first_ns) // 2 for end_ns in ends if end_ns > first_ns]
        self._delay_ns = min([DAY_NS, *halves])

    def explanation(self) -> str:
        """Say when the clocks start and why, and what to do if a certificate is not valid then."""
        validity = self._common_validity()
        start = f"the simulated wall clocks start at {_in_words(self.start_ns)}"
        left_out = sorted(set(self._certificates()).difference(validity.certificates))
        invalid = [one for one in left_out if not one.begin_ns <= self.start_ns <= one.end_ns]
        if validity.certificates:
            newest = max(validity.certificates)
            start += f", when {self._name_of(newest)} is valid"
        unknown = "put a PEM copy of the certificate beside the subject file, so that they start when it is valid"
        if not invalid:
            return f"{start}; {unknown}"
        suspect = max(invalid, key=lambda one: (self._is_named(one), one))
        dates = f"from {_in_words(suspect.begin_ns)} to {_in_words(suspect.end_ns)}"
        remedy = "renew it if the nodes use it, and remove the certificates that they do not use"
        return f"{start}, but {self._name_of(suspect)} is valid {dates}; {remedy}; for any other one, {unknown}"

    def _name_of(self, certificate: Certificate) -> str:
        return certificate.source.removeprefix(f"{self._subject.directory.resolve()}/")

    def _common_validity(self) -> Validity:
        if self._validity is None:
            # What had expired when an image was built must not take the clocks back before that build.
            current = [certificate for certificate in self._certificates() if certificate.end_ns > self._built_ns]
            self._validity = common_validity(current, self._is_named)
        return self._validity

    def _certificates(self) -> list[Certificate]:
        """The search waits until the time is needed, because the adapter's import or `prepare` may write files."""
        if self._found is None:
            self._found = [one for path in _places_of(self._subject, self._mounted) for one in certificates_at(path)]
            for root in {image.root for image in self._images}:
                self._found += certificates_at(root, is_image=True)
            self._names = _own_text(self._subject) if self._found else b""
        return [*self._found, *self._given]

    def _is_named(self, certificate: Certificate) -> bool:
        return certificate in self._given or Path(certificate.source).name.encode(errors="replace") in self._names


def _is_searched(path: Path) -> bool:
    """Of the system's folders, only a file that is named by itself counts."""
    return not (os.path.isdir(path) and is_of_the_system(str(path)))  # noqa: PTH112  (Path raises for a closed folder)


def _places_of(subject: Subject, mounted: Sequence[Path]) -> set[Path]:
    """A folder counts by itself even if it lies in another one, whose search may end before it."""
    own = [subject.file, *adapter_files(subject), *subject.compose_files]
    folders = [subject.directory, root_of(subject.directory), *(file.parent for file in own if file)]
    places = {path.resolve() for path in folders}
    places.update(path.resolve() for path in mounted if _is_searched(path))
    return {path for path in places if path not in (ROOT, path.parent) and not path.is_relative_to(ROOT / "harness")}


def _own_text(subject: Subject) -> bytes:
    """Return the files that would name a certificate in use: those of the subject, and the modules beside them."""
    files = [subject.file, *adapter_files(subject), *subject.compose_files]
    modules = sorted(file for file in subject.directory.glob("*.py") if "test" not in file.name)
    return b"\n".join(small_file(file) for file in (*files, *modules[:MODULES_MAX]) if file)


def _in_words(unix_ns: int) -> str:
    return f"{datetime.fromtimestamp(unix_ns // SECOND, UTC):%Y-%m-%d %H:%M} UTC"
