"""OpenLDAP, through python-ldap. Each number is an entry."""

from typing import Any

import ldap  # type: ignore[import-not-found]
import workload


def connect() -> Any:
    connection = ldap.initialize("ldap://db:3890")
    connection.network_timeout = 2
    connection.timeout = 2
    try:
        connection.simple_bind_s("cn=admin,o=example", "example")
    except ldap.LDAPError as error:
        raise workload.Refused from error
    return connection


class OpenLdap(workload.Store):
    def add(self, value: int) -> None:
        connect().add_s(f"cn={value},o=example", [("objectClass", [b"device"])])

    def values(self) -> list[int]:
        entries = connect().search_s("o=example", ldap.SCOPE_ONELEVEL)
        return [int(attributes["cn"][0]) for _, attributes in entries]


workload.main(OpenLdap())
