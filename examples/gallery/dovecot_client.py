"""Dovecot, through imaplib. Each number is a message."""

import imaplib
import time

import workload


class Dovecot(workload.Store):
    connection: imaplib.IMAP4 | None = None

    def connect(self) -> imaplib.IMAP4:
        if self.connection is None:
            try:
                connection = imaplib.IMAP4("db", timeout=2)
                connection.login("user", "example")
            except (OSError, imaplib.IMAP4.error) as error:
                raise workload.Refused from error
            self.connection = connection
        return self.connection

    def add(self, value: int) -> None:
        message = f"Subject: number\r\n\r\n{value}\r\n".encode()
        status, answer = self.connect().append("INBOX", "", imaplib.Time2Internaldate(time.time()), message)
        if status != "OK":
            raise RuntimeError(answer)

    def values(self) -> list[int]:
        connection = self.connect()
        connection.select("INBOX", readonly=True)
        status, parts = connection.fetch("1:*", "BODY.PEEK[TEXT]")
        if status != "OK":
            raise RuntimeError(parts)
        return [int(part[1]) for part in parts if isinstance(part, tuple)]

    def reset(self) -> None:
        self.connection = None


workload.main(Dovecot())
