#!/usr/bin/python3
# Written by sdtd; it is overwritten by the next deploy.
"""Dumps, counts or replaces all databases, on the primary: backup.py dump | count | stage | swap | discard

The dump is a script for psql. It creates the missing roles, and replaces each database that it has. Roles that exist
keep their passwords, so it fits a cluster with other generated ones. Each database is dumped as a consistent snapshot.

`stage` runs that script with other names for the databases, and `swap` renames them all in one transaction.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import re
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import Any, BinaryIO

# These libraries are installed with Patroni.
import psycopg2
import yaml
from psycopg2.errorcodes import UNDEFINED_TABLE
from psycopg2.extensions import cursor as Cursor

from backup_report import RecordSum, report

Write = Callable[[bytes], object]

FOLDER = os.path.dirname(os.path.abspath(__file__))
# Patroni is always connected to this database, so it is not renamed: only its objects are replaced.
OWN_DATABASE = "postgres"
# `sdtd verify` writes to this table in the database `postgres`.
CHECK_TABLE = "public.sdtd_check"
# The tables with rows, and whether they belong to an extension, which decides itself which of them are dumped.
TABLES = """
    select format('%I.%I', nspname, relname),
        exists (select from pg_depend where classid = 'pg_class'::regclass and objid = pg_class.oid and deptype = 'e')
    from pg_class join pg_namespace on pg_namespace.oid = relnamespace
    where relkind = 'r' and relpersistence <> 't' and nspname not in ('pg_catalog', 'information_schema')
"""
NAME = rb'(?:"[^"]*"|[^" ,()])+'
COPY_STATEMENT = re.compile(rb"COPY (%s) (.*)FROM stdin;" % NAME, re.DOTALL)
# The comment before each entry of pg_dump's output, and before those that name the database itself.
ANY_ENTRY = re.compile(rb"-- (?:Data for )?Name: .*; Type: ")
DATABASE_ENTRY = re.compile(rb"-- Name: (?:.*; Type: DATABASE( PROPERTIES)?;|DATABASE .*; Type: (?:ACL|COMMENT|SECURITY LABEL);)")
ROLE_CREATION = re.compile(r"DO \$sdtd\$ BEGIN\nCREATE ROLE (.*);\n(.*\n)EXCEPTION WHEN .*\n")
# The databases and roles of a restore that is not finished.
STAGED, REPLACED, STAGED_ROLE = "sdtd_staged_", "sdtd_replaced_", "staged by sdtd"
ARE_USERS = f"datname !~ '^({STAGED}|{REPLACED})[0-9]+$'"

# Rows are loaded without their CHECK constraints. A check that reads another table depends on the order of the tables,
# and may no longer hold for a row that it once accepted. No statement switches them off, but the catalog does.
CHECKS_OFF = b"""
    update pg_catalog.pg_class set relchecks = 0 where relchecks > 0 and oid >= 16384;
    update pg_catalog.pg_constraint set contype = 'x' where contype = 'c' and contypid <> 0 and oid >= 16384;
"""
CHECKS_ON = b"""
    update pg_catalog.pg_class set relchecks = checks.number
    from (select conrelid, count(*) as number from pg_catalog.pg_constraint where contype = 'c' group by 1) as checks
    where checks.conrelid = pg_class.oid and relchecks <> checks.number;
    update pg_catalog.pg_constraint set contype = 'c' where contype = 'x' and contypid <> 0;
"""
PSQL = ["psql", "--no-psqlrc", "--quiet", "--output=/dev/null", "--set=ON_ERROR_STOP=1"]


def use_local_socket() -> None:
    """Lets all clients connect as the superuser through this server's socket, which asks for no password."""
    with open(os.path.join(FOLDER, "patroni", "server.yaml"), encoding="utf-8") as file:
        socket_folder = yaml.safe_load(file)["postgresql"]["parameters"]["unix_socket_directories"]
    os.environ.update(
        PGHOST=socket_folder,
        PGPORT=os.environ["SDTD_PORT_SQL"],
        PGUSER="postgres",
        PGCLIENTENCODING="UTF8",
        # A digest must not depend on how this server prints a value.
        PGOPTIONS="-c statement_timeout=0 -c idle_in_transaction_session_timeout=0 -c client_min_messages=warning"
        " -c default_transaction_read_only=off -c TimeZone=UTC -c bytea_output=hex",
        PATH=os.path.join(os.environ["SDTD_HOME"], "bin") + ":" + os.environ["PATH"],
    )


def connect(database: str) -> Cursor:
    """Returns a cursor for a database."""
    connection = psycopg2.connect(dbname=database)
    connection.autocommit = True
    return connection.cursor()


def query(cursor: Cursor, statement: str, *values: object) -> list[tuple[Any, ...]]:
    """Returns the rows of a statement."""
    cursor.execute(statement, values or None)
    return cursor.fetchall()


def list_databases() -> list[tuple[str, str]]:
    """Returns the name of each database, and that name as SQL writes it."""
    condition = f"datallowconn and not datistemplate and {ARE_USERS}"
    return query(connect(OWN_DATABASE), f"select datname, quote_ident(datname) from pg_database where {condition} order by 1")


def read_output(database: str, *command: str) -> Iterator[bytes]:
    """Yields the lines that a program prints about a database; exits if that program fails."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, env={**os.environ, "PGDATABASE": database}) as process:
        assert process.stdout
        yield from process.stdout
    if process.returncode != 0:
        sys.exit(f"{command[0]} failed for the database {database}")


def dump_roles(output: BinaryIO) -> None:
    """Writes the statements that create the missing roles with their passwords, and those for settings and members."""
    lines = read_output(OWN_DATABASE, "pg_dumpall", "--roles-only")
    for line in lines:
        if line.startswith(b"CREATE ROLE "):
            # The next line has its attributes and its password.
            line = b"DO $sdtd$ BEGIN\n%s%sEXCEPTION WHEN duplicate_object THEN NULL; END $sdtd$;\n" % (line, next(lines))
        output.write(line)


def parse_copy(statement: bytes) -> tuple[str, list[bytes]]:
    """Returns the table and the columns of a COPY statement."""
    found = COPY_STATEMENT.match(statement)
    if not found:
        sys.exit(f"the dump has a statement of an unknown form: {statement!r}")
    return found[1].decode(), re.findall(NAME, found[2])


class ScriptReader:
    """Separates the statements in pg_dump's output from the rows of its tables."""

    def __init__(self, lines: Iterator[bytes]) -> None:
        self.lines, self.is_data_next = lines, False

    def __iter__(self) -> Iterator[tuple[bytes, str | None]]:
        """Yields each line with `None`, but a COPY with the name of its table. `read_rows` must follow that."""
        for line in self.lines:
            # The body of a function can have a COPY too, but not after this comment.
            if ANY_ENTRY.match(line):
                self.is_data_next = line.startswith(b"-- Data for Name: ")
            if not (self.is_data_next and line.startswith(b"COPY ")):
                yield line, None
                continue
            # A quoted name can have line breaks.
            while not line.endswith(b"FROM stdin;\n"):
                line += next(self.lines)
            self.is_data_next = False
            yield line, parse_copy(line)[0]

    def read_rows(self) -> Iterator[bytes]:
        """Yields the rows of a COPY, without their end mark."""
        for line in self.lines:
            if line == b"\\.\n":
                return
            yield line
        sys.exit("the dump ends within a table")


def find_unreadable_tables(database: str) -> list[str]:
    """Reports and returns the tables with a damaged page or a lost file. pg_dump would end at the first of them."""
    cursor, unreadable = connect(database), []
    for table, _ in query(cursor, TABLES):
        try:
            # Reading whole rows also reads their TOAST values, which are in another file.
            query(cursor, f"select sum(pg_column_size(row(sdtd_row.*))) from only {table} as sdtd_row")
        except psycopg2.Error as error:
            # The SQLSTATE classes of system errors and of corrupt data.
            if (error.pgcode or "").startswith(("58", "XX")):
                report("failed", f"the table {database}.{table} can't be read, and is saved without rows: {error.diag.message_primary}")
                unreadable.append(table)
            elif error.pgcode != UNDEFINED_TABLE:
                raise
    return unreadable


def relax_foreign_key(line: bytes, unreadable: Sequence[str]) -> bytes:
    """Lets a foreign key accept the rows that refer to a table which comes back empty."""
    is_key = line.startswith(b"    ADD CONSTRAINT ") and line.endswith(b";\n") and not line.endswith(b" NOT VALID;\n")
    if is_key and any(f" REFERENCES {table}(".encode() in line for table in unreadable):
        return line[:-2] + b" NOT VALID;\n"
    return line


def dump_database(write: Write, database: str, name: str, options: list[str], unreadable: Sequence[str] = ()) -> None:
    """Passes pg_dump's output to `write`, and reports the rows of each table as those of the database `name`."""
    options = options + [f"--exclude-table-data={table}" for table in unreadable]
    of_extensions = {table for table, is_of_extension in query(connect(database), TABLES) if is_of_extension}
    script = ScriptReader(read_output(database, "pg_dump", "--no-tablespaces", "--no-subscriptions", *options))
    for line, table in script:
        if not table:
            write(relax_foreign_key(line, unreadable))
            continue

        write(line)
        rows = copy_rows(write, script.read_rows(), parse_copy(line)[1])
        if table not in of_extensions:
            report("count", rows, f"{name}.{table}")


def copy_rows(write: Write, rows: Iterator[bytes], columns: list[bytes]) -> RecordSum:
    """Passes the rows of a COPY and their end mark to `write`, and returns their count and digest."""
    # A table that inherits can have its columns in another order after a restore.
    order = sorted(range(len(columns)), key=columns.__getitem__)
    total = RecordSum()
    for row in rows:
        write(row)
        values = row[:-1].split(b"\t")
        total.add(hashlib.sha256(b"\t".join([values[place] for place in order])).digest())
    write(b"\\.\n")
    return total


def dump() -> None:
    """Writes the roles and all databases to the standard output."""
    cursor, output = connect(OWN_DATABASE), sys.stdout.buffer
    others = f"(datistemplate or not datallowconn) and datname !~ '^template[01]$' and {ARE_USERS}"
    for (database,) in query(cursor, f"select datname from pg_database where {others}"):
        report("warning", f"{database} is left out: it is a template, or allows no connections")
    for (subscription,) in query(cursor, "select subname from pg_subscription"):
        report("warning", f"the subscription {subscription} is left out")
    for (transaction,) in query(cursor, "select gid from pg_prepared_xacts"):
        report("warning", f"the prepared transaction {transaction} is left out")

    dump_roles(output)
    for database, quoted in list_databases():
        try:
            unreadable = find_unreadable_tables(database)
        except psycopg2.Error as error:
            if database == OWN_DATABASE:
                raise
            report("failed", f"the database {database} can't be read: {error}")
            continue

        output.write(f"\\connect {OWN_DATABASE}\n".encode())
        if database == OWN_DATABASE:
            options = ["--clean", "--if-exists", "--exclude-table", CHECK_TABLE]
        else:
            options = ["--create"]
            output.write(f"DROP DATABASE IF EXISTS {quoted} WITH (FORCE);\n".encode())
        dump_database(output.write, database, database, options, unreadable)
        output.write(b"ANALYZE;\n")
    output.flush()


def note_file() -> str:
    """Returns the file in which `stage` tells `swap` what it has loaded."""
    return os.path.join(os.environ["PGHOST"], "staged.json")


def load_script(write: Write, lines: Iterator[bytes], quoted: bytes = b"", staged: bytes = b"") -> None:
    """Passes pg_dump's output for one database to psql, with `staged` for the database's name `quoted`."""
    script, is_about_database, are_checks_off, is_complete = ScriptReader(lines), False, False, False
    for line, table in script:
        if table:
            write(b"%s%s" % (b"" if are_checks_off else CHECKS_OFF, line))
            are_checks_off = True
            for row in script.read_rows():
                write(row)
            write(b"\\.\n")
            continue

        if ANY_ENTRY.match(line):
            is_about_database = bool(staged and DATABASE_ENTRY.match(line))
        is_complete = is_complete or line == b"-- PostgreSQL database dump complete\n"
        if are_checks_off and (is_complete or line.startswith(b"-- Name: ")):
            write(CHECKS_ON)
            are_checks_off = False

        if is_about_database:
            line = b"\\connect %s\n" % staged if line.startswith(b"\\connect ") else line.replace(b" DATABASE " + quoted, b" DATABASE " + staged, 1)
        # pg_dump empties the search path, and functions that name a table without its schema then fail.
        if not line.startswith(b"SELECT pg_catalog.set_config('search_path', ''"):
            write(line)
        if is_complete and line == b"ANALYZE;\n":
            return
    if staged or not is_complete:
        sys.exit("the dump ends within a database")


def stage_database(cursor: Cursor, lines: Iterator[bytes], staged: str) -> str:
    """Loads the next database of the dump under the name `staged`, and returns its own name."""
    first = next(lines, b"")
    drop = re.fullmatch(rb"DROP DATABASE IF EXISTS (.*) WITH \(FORCE\);\n", first)
    if drop:
        name = query(cursor, "select (parse_ident(%s))[1]", drop[1].decode())[0][0]
    else:
        name = OWN_DATABASE
        cursor.execute(f"create database {staged} template template0")

    with subprocess.Popen([*PSQL, OWN_DATABASE if drop else staged], stdin=subprocess.PIPE) as psql:
        assert isinstance(psql.stdin, io.BufferedWriter)
        try:
            load_script(psql.stdin.write, lines, drop[1] if drop else b"postgres", staged.encode())
            psql.stdin.close()
        except BrokenPipeError:
            psql.stdin.raw.close()
    if psql.returncode != 0:
        sys.exit(f"PostgreSQL refuses the dump of the database {name}")
    return name


def stage_roles(cursor: Cursor, script: str) -> str:
    """Creates the missing roles, which can't log in yet. Returns the statements that complete all roles."""

    def create_role(match: re.Match[str]) -> str:
        role, attributes = match[1], match[2]
        if query(cursor, "select to_regrole(%s)", role)[0][0]:
            return ""
        cursor.execute(f"create role {role}; {attributes} alter role {role} nologin; comment on role {role} is '{STAGED_ROLE}'")
        return f"{attributes}comment on role {role} is null;\n"

    statements = ROLE_CREATION.sub(create_role, re.sub(r"(?m)^\\(un)?restrict .*\n", "", script))
    cursor.execute("begin;\n" + statements + "\n;rollback")
    return statements


def stage() -> None:
    """Loads the dump on the standard input beside the live databases, and reports what has arrived."""
    discard()
    cursor, lines, next_database = connect(OWN_DATABASE), sys.stdin.buffer, f"\\connect {OWN_DATABASE}\n".encode()
    roles = stage_roles(cursor, b"".join(iter(lambda: next(lines), next_database)).decode())

    names: dict[str, str] = {}
    while not names or next(lines, None) == next_database:
        staged = f"{STAGED}{len(names)}"
        name = stage_database(cursor, lines, staged)
        dump_database(lambda _: None, staged, name, [])
        names[name] = staged

    with open(os.open(note_file(), os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8") as file:
        json.dump({"roles": roles, "databases": names}, file)
    report("staged")


def begin_own_database(staged: str) -> subprocess.Popen[bytes]:
    """Replaces the objects of the database `postgres` in a transaction, and returns the psql that has it open."""
    psql = subprocess.Popen([*PSQL, OWN_DATABASE], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert psql.stdin and psql.stdout
    psql.stdin.write(b"begin; set lock_timeout = '60s';\n")
    lines = read_output(staged, "pg_dump", "--clean", "--if-exists")
    load_script(psql.stdin.write, (line for line in lines if line != b"SET lock_timeout = 0;\n"))
    psql.stdin.write(b"\\echo loaded\n")
    psql.stdin.flush()
    if psql.stdout.readline() != b"loaded\n":
        sys.exit(f"the objects of the database {OWN_DATABASE} can't be replaced")
    return psql


def swap() -> None:
    """Gives the staged databases their names, and puts the live ones aside."""
    with open(note_file(), encoding="utf-8") as file:
        note = json.load(file)
    names = note["databases"]
    own_database = begin_own_database(names.pop(OWN_DATABASE))

    # A rename blocks new sessions, and waits five seconds for the existing sessions to end.
    done, ender = threading.Event(), connect(OWN_DATABASE)

    def end_sessions() -> None:
        while not done.wait(0.2):
            ender.execute("select pg_terminate_backend(pid) from pg_stat_activity where datname = any(%s)", (list(names),))

    threading.Thread(target=end_sessions, daemon=True).start()
    cursor, live = connect(OWN_DATABASE), dict(list_databases())
    cursor.execute("begin;\n" + note["roles"])
    for number, (name, staged) in enumerate(names.items()):
        quoted = psycopg2.extensions.quote_ident(name, cursor)
        if name in live:
            cursor.execute(f"alter database {quoted} rename to {REPLACED}{number}")
        cursor.execute(f"alter database {staged} rename to {quoted}")
    done.set()
    cursor.execute("commit")

    own_database.communicate(b"commit;\n")
    os.remove(note_file())
    sys.exit(own_database.returncode)


def discard() -> None:
    """Drops the databases that are staged or were put aside, and the roles that only staged ones had."""
    if os.path.exists(note_file()):
        os.remove(note_file())
    cursor = connect(OWN_DATABASE)
    for (database,) in query(cursor, f"select datname from pg_database where not {ARE_USERS}"):
        cursor.execute(f"drop database {database} with (force)")
    roles = "select quote_ident(rolname) from pg_roles where shobj_description(oid, 'pg_authid') = %s"
    for (role,) in query(cursor, roles, STAGED_ROLE):
        cursor.execute(f"drop role {role}")


def count_rows() -> None:
    """Reports the number of rows of each table."""
    for database, _ in list_databases():
        cursor = connect(database)
        for table, is_of_extension in query(cursor, TABLES):
            if not is_of_extension and (database, table) != (OWN_DATABASE, CHECK_TABLE):
                try:
                    count = query(cursor, f"select count(*) from only {table}")[0][0]
                except psycopg2.DatabaseError:
                    count = 1  # a damaged table must not be reported as empty, nor keep a restore from replacing it
                report("count", count, f"{database}.{table}")


if __name__ == "__main__":
    use_local_socket()
    try:
        {"dump": dump, "count": count_rows, "stage": stage, "swap": swap, "discard": discard}[sys.argv[1]]()
    except (psycopg2.Error, OSError) as error:
        sys.exit(" ".join(str(error).split()))
