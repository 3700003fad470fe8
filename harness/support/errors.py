"""The exceptions of the harness, and the exit codes of its commands.

0 valid, or as the campaign expects; 1 invalid; 2 unknown; 64 wrong usage or bad input; 70 the harness crashed; 130
interrupted.
"""

from __future__ import annotations

from collections.abc import Sequence

from harness.support.redaction import redact
from harness.support.toml_file import TomlFile

EXIT_VALID = 0
EXIT_INVALID = 1
EXIT_UNKNOWN = 2
EXIT_BAD_INPUT = 64
EXIT_CRASH = 70
EXIT_INTERRUPTED = 130
LOG_FOLLOWS = "; its log ends with"


def _storable(text: str) -> str:
    """A subject's text may have half a surrogate pair, which no file can hold."""
    return text.encode(errors="backslashreplace").decode()


class HostError(Exception):
    """A node or a relay could not be started or controlled.  The message is one line."""

    def as_bad_input(self, campaign: str, backend: str) -> BadInput:
        error = NotStarted(campaign, f"backend {backend}", str(self))
        error.__notes__ = list(map(redact, getattr(self, "__notes__", [])))
        return error


class NotReady(HostError):
    """A node was started, but it ended or does not answer.  The message is one line.  The notes are its log's end."""

    ended_node: int | None = None
    """The node that has ended by itself, if that is the cause."""

    def __init__(self, message: str, log: Sequence[str] = ()) -> None:
        super().__init__(message + LOG_FOLLOWS if log else message)
        self.__notes__ = [f"  | {_storable(line)}" for line in log]

    def after_exit_of(self, node: int) -> NotReady:
        self.ended_node = node
        return self


class FailedStart(NotReady):
    """A simulated node has ended during the set-up, or has `timed_out`.  The simulator has not refused the program.

    `problem` says what went wrong, without the node's number.  `absent_calls` are the node's system calls that the
    simulator lacks.
    """

    def __init__(
        self,
        message: str,
        log: Sequence[str] = (),
        *,
        node: int = 0,
        problem: str = "",
        timed_out: bool = False,
        absent_calls: Sequence[str] = (),
    ) -> None:
        super().__init__(message, log)  # pickle passes only the message, and then sets the attributes
        self.node = node
        self.problem = problem
        self.timed_out = timed_out
        self.ended_node = None if timed_out else node
        self.absent_calls = absent_calls


class CertificateRefused(NotReady):
    """A simulated node has not started, and a program has refused a certificate for its dates."""

    def as_bad_input(self, campaign: str, backend: str) -> BadInput:
        return BadCertificate(campaign, f"backend {backend}", str(self))


class RunBroken(Exception):
    """A part of the harness itself has failed during a run, such as its relay.  The message is one line.

    Such a run proves nothing about the mesh, so its verdict is unknown.
    """


class CannotFollow(RunBroken):
    """The subject has done what the backend cannot carry out.  Neither has failed, but the verdict is unknown, too."""


class OperationFailed(Exception):
    """A node did not answer ok.  `outcome` is "fail" if the operation had no effect, and "info" if it may have one."""

    def __init__(self, message: str, outcome: str = "info") -> None:
        super().__init__(redact(message))
        self.outcome = outcome


class Unsupported(Exception):
    """The subject or the backend lacks what a campaign or a script needs.  The message has the reasons."""


class BadInput(Exception):
    """Input that cannot be used.  The message is one line with the file, the place in it, and the problem.

    If `source` is a TomlFile, the message also has the line and the table of `place`.
    """

    def __init__(self, source: str, place: str, problem: str) -> None:
        problem = _storable(redact(problem))
        position, explained = source.explain(place, problem) if isinstance(source, TomlFile) else ("", problem)
        parts = [part for part in (source, position, place, " ".join(explained.split())) if part]
        super().__init__(_storable(": ".join(parts)))
        self.source = str(source)
        self.place = place
        self.problem = problem

    def __reduce__(self) -> tuple[type[BadInput], tuple[str, str, str], dict[str, object]]:
        """Make pickling possible, because a worker process sends this error to its parent process."""
        return type(self), (self.source, self.place, self.problem), {**vars(self), "args": self.args}


class NotStarted(BadInput):
    """The nodes of a run did not start, and nothing shows a bug of the subject.  Those of another seed may start."""


class BadCertificate(NotStarted):
    """The nodes did not start, because a certificate is not valid at their time.  The adapter may be correct."""


def require(holds: bool, source: str, place: str, problem: str) -> None:
    """Raise BadInput unless `holds` is true."""
    if not holds:
        raise BadInput(source, place, problem)


class NotDone(Exception):
    """A fault could not be started or ended.  The message is one line, and `proof` what was observed."""

    def __init__(self, problem: str, proof: dict[str, int | float | str] | None = None) -> None:
        super().__init__(problem)
        self.proof = proof or {}
