import io

import pytest

from postgresql_backup import CHECKS_OFF, CHECKS_ON, ScriptReader, copy_rows, load_script

DUMP = b"""-- Name: shop; Type: DATABASE; Schema: -; Owner: me
CREATE DATABASE shop WITH TEMPLATE = template0;
\\connect shop
SELECT pg_catalog.set_config('search_path', '', false);
-- Name: f(); Type: FUNCTION; Schema: public; Owner: me
ALTER DATABASE shop SET a = 1;
COPY inside_a_function FROM stdin;
-- Data for Name: two lines; Type: TABLE DATA; Schema: public; Owner: me
COPY public."two
lines" (a) FROM stdin;
-- Name: shop; Type: DATABASE; a row
\\.
-- PostgreSQL database dump complete
ANALYZE;
"""


def load(dump: bytes) -> bytes:
    output = io.BytesIO()
    load_script(output.write, io.BytesIO(dump), b"shop", b"staged")
    return output.getvalue()


def test_only_the_copy_of_a_data_entry_has_rows() -> None:
    script = ScriptReader(io.BytesIO(DUMP))
    tables = {table: list(script.read_rows()) for _, table in script if table}
    assert tables == {'public."two\nlines"': [b"-- Name: shop; Type: DATABASE; a row\n"]}


def test_the_database_is_renamed_only_in_its_own_entries() -> None:
    script = load(DUMP)
    assert b"CREATE DATABASE staged WITH TEMPLATE = template0;\n\\connect staged\n" in script
    assert b"ALTER DATABASE shop SET" in script
    assert b"search_path" not in script


def test_checks_are_off_only_while_rows_are_loaded() -> None:
    script = load(DUMP)
    assert CHECKS_OFF + b"COPY public." in script
    assert b"a row\n\\.\n" + CHECKS_ON in script


@pytest.mark.parametrize("end", [b"\\.\n", b"-- PostgreSQL database", b"ANALYZE"])
def test_a_truncated_dump_is_refused(end: bytes) -> None:
    with pytest.raises(SystemExit, match="the dump ends within"):
        load(DUMP[: DUMP.index(end)])


def test_the_digest_ignores_the_order_of_rows_and_columns() -> None:
    def digest(columns: list[bytes], *rows: bytes) -> str:
        return str(copy_rows(len, iter(rows), columns))

    expected = digest([b"a", b"b"], b"1\t2\n", b"3\t4\n")
    assert digest([b"b", b"a"], b"4\t3\n", b"2\t1\n") == expected
    assert digest([b"b", b"a"], b"1\t2\n", b"3\t4\n") != expected
