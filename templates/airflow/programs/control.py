#!/usr/bin/python3
# Written by sdtd; it is overwritten by the next deploy.
"""Controls Airflow on this host. ROLE is `api`, `scheduler` or `processor`.

control.py ROLE run           prepares the database and the role's files, and becomes the role's process
control.py ROLE copy-dags     makes the host's copy of the DAGs equal to those of the last deploy
control.py ROLE heartbeat     checks that this host's DAG processor has a recent heartbeat
control.py ROLE check         logs in through the load balancer, and checks that no DAG file has an import error
control.py ROLE airflow ARG…  runs Airflow's own command line
"""

import base64
import fcntl
import hmac
import json
import os
import shutil
import ssl
import subprocess
import sys
import time
import urllib.parse
import urllib.request
from pathlib import Path

CONFIG = Path({{ paths.config | tojson }})
DATA = Path({{ paths.data | tojson }})
LIBRARIES = Path({{ paths.home | tojson }}) / "lib"
TMP = Path({{ paths.tmp | tojson }})
DAGS = DATA / "dags"
PASSWORDS = DATA / "passwords.json"
AIRFLOW = [sys.executable, "-m", "airflow"]
# An advisory lock in PostgreSQL. Airflow's own have small numbers.
MIGRATION_LOCK = 0x73647464

# The package is read-only, and has no compiled files.
sys.pycache_prefix = str(DATA / "pycache")
sys.path[:0] = [str(LIBRARIES), str(CONFIG / "python")]


def read_settings(role):
    """Returns the content of a role's settings file."""
    import yaml

    return yaml.safe_load((CONFIG / f"{role}.yaml").read_text(encoding="utf-8"))


def derive_key(settings, purpose):
    """Returns a key of 64 bytes that is the same on all hosts."""
    return hmac.digest(settings["secret_key"].encode(), purpose.encode(), "sha512")


def build_environment(settings):
    """Returns the environment variables of Airflow's processes."""
    parameters = dict(settings["database"])
    user, password, name = (urllib.parse.quote(parameters.pop(key), safe="") for key in ("user", "password", "dbname"))
    database = f"{user}:{password}@/{name}?{urllib.parse.urlencode(parameters, safe=',/')}"
    config = settings["config"] | {
        "api.secret_key": derive_key(settings, "api").hex(),
        "api_auth.jwt_secret": derive_key(settings, "jwt").hex(),
        "core.dags_folder": str(DAGS),
        "core.fernet_key": base64.urlsafe_b64encode(derive_key(settings, "fernet")[:32]).decode(),
        "core.simple_auth_manager_passwords_file": str(PASSWORDS),
        "database.sql_alchemy_conn": f"postgresql+psycopg://{database}",
        "database.sql_alchemy_conn_async": f"postgresql+psycopg_async://{database}",
    }
    environment = {"AIRFLOW__" + key.replace(".", "__").upper(): value for key, value in config.items()}
    return environment | os.environ | {
        "AIRFLOW_CONN_POSTGRESQL": json.dumps(settings["connection"]),
        "AIRFLOW_HOME": str(DATA),
        "AIRFLOW_VAR_LOAD_BALANCER": settings["load_balancer"],
        "HOME": str(DATA),
        "MALLOC_ARENA_MAX": "2",
        "PYTHONPATH": f"{LIBRARIES}:{CONFIG / 'python'}",
        "PYTHONPYCACHEPREFIX": sys.pycache_prefix,
        "PYTHONUNBUFFERED": "1",
        "TMPDIR": str(TMP),
    }


def become_airflow(settings, arguments):
    """Becomes Airflow's command line, in the same process."""
    os.execve(AIRFLOW[0], AIRFLOW + arguments, build_environment(settings))


def start_role(role, settings):
    """Prepares the database and the role's files, and becomes the role's process."""
    if role == "api":
        # Airflow opens this file for writing, so it can't be in the configuration folder.
        PASSWORDS.touch(mode=0o600)
        PASSWORDS.write_text(json.dumps({"admin": settings["password"]}), encoding="utf-8")
    if role == "scheduler":
        copy_dags()
    prepare_database(settings)
    become_airflow(settings, settings["command"])


def prepare_database(settings):
    """Waits until the database exists and has a primary, and migrates it if necessary."""
    import psycopg

    while True:
        try:
            with psycopg.connect(**settings["database"], autocommit=True) as database:
                return migrate_once(database, settings)
        except psycopg.OperationalError as error:
            print("waiting for the database in PostgreSQL:", *str(error).split(), flush=True)
            time.sleep(3)


def migrate_once(database, settings):
    """Creates or migrates the tables, unless that is done. One process of the cluster does it, and the others wait.

    A comment in the database marks the end, so the next start repeats an interrupted migration.
    """
    from psycopg import sql

    marker = "migrated for Airflow " + settings["version"]
    # A statement that waits for the lock would block migrations that create an index concurrently.
    while not database.execute("select pg_try_advisory_lock(%s)", [MIGRATION_LOCK]).fetchone()[0]:
        time.sleep(2)
    if database.execute("select obj_description(to_regclass('alembic_version'), 'pg_class')").fetchone()[0] == marker:
        return
    if subprocess.run(AIRFLOW + ["db", "migrate"], env=build_environment(settings), check=False).returncode != 0:
        sys.exit("`airflow db migrate` failed, for the reason above; the next start tries again")
    database.execute(sql.SQL("comment on table alembic_version is {}").format(marker))


def copy_dags():
    """Makes the host's copy of the DAGs equal to those of the last deploy, while tasks may run.

    Airflow needs a path that stays. A link would not do: Airflow and Python notice a change by the time of a file, and
    all deployed files have the same time. Every file gets a new time, since a DAG may import a module that has changed.
    """
    with open(DATA / "dags-copied", "a+", encoding="utf-8") as marker:
        fcntl.flock(marker, fcntl.LOCK_EX)
        source = (CONFIG / "dags-source").read_text(encoding="utf-8").strip()
        marker.seek(0)
        if source and marker.read() == source and DAGS.is_dir():
            return
        marker.truncate(0)
        if source and not os.path.isdir(source):
            sys.exit(f"the DAGs are missing in {source}; run `sdtd deploy`")
        wanted = {path.relative_to(source) for path in Path(source).rglob("*") if path.is_file()} if source else set()
        DAGS.mkdir(exist_ok=True)
        remove_other_files(wanted)
        # All files are written first, so that the DAGs are a mixture of two versions only for a moment.
        staged = DATA / "dags-staged"
        shutil.rmtree(staged, ignore_errors=True)
        for name in wanted:
            (staged / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(Path(source, name), staged / name)
        for name in wanted:
            (DAGS / name).parent.mkdir(parents=True, exist_ok=True)
            (staged / name).replace(DAGS / name)
        shutil.rmtree(staged, ignore_errors=True)
        # After a power cut, the marker must not be there without the files.
        os.sync()
        marker.write(source)


def remove_other_files(wanted):
    """Removes all but the wanted files from the copy of the DAGs, and the folders that become empty."""
    for path in sorted(DAGS.rglob("*"), reverse=True):
        if path.is_symlink() or not path.is_dir():
            if path.relative_to(DAGS) not in wanted:
                path.unlink()
        elif not any(path.iterdir()):
            path.rmdir()


def check_heartbeat(settings):
    """Exits with 1 unless this host's DAG processor has a recent heartbeat."""
    import psycopg
    import sdtd_host

    query = """
        select 1 from job where job_type = 'DagProcessorJob' and hostname = %s and state = 'running'
        and latest_heartbeat > now() - make_interval(secs => %s)"""
    threshold = float(settings["config"]["dag_processor.health_check_threshold"])
    try:
        with psycopg.connect(**settings["database"]) as database:
            has_heartbeat = database.execute(query, [sdtd_host.address(), threshold]).fetchone()
    except psycopg.Error as error:
        sys.exit("the database does not answer: " + " ".join(str(error).split()))
    if not has_heartbeat:
        sys.exit(f"the DAG processor has had no heartbeat for {threshold:.0f} seconds")


def ask_api(settings, path, headers, **request):
    """Returns the answer of the REST API, through the load balancer. Exits with 1 if there is none."""
    url = settings["url"] + path
    tls = ssl.create_default_context(cafile=settings["trust_file"])
    client = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    try:
        with client.open(urllib.request.Request(url, headers=headers, **request), timeout=50) as answer:
            return json.load(answer)
    except OSError as error:
        sys.exit(f"{url}: {error}")


def check_dags(settings):
    """Logs in, and exits with 1 if a DAG file has an import error."""
    login = json.dumps({"username": "admin", "password": settings["password"]}).encode()
    token = ask_api(settings, "/auth/token", {"Content-Type": "application/json"}, data=login)["access_token"]
    errors = ask_api(settings, "/api/v2/importErrors", {"Authorization": "Bearer " + token})["import_errors"]
    causes = [error["filename"] + ": " + error["stack_trace"].strip().rpartition("\n")[2] for error in errors]
    if causes:
        sys.exit("correct these DAG files, and deploy again: " + "; ".join(causes))


def main():
    match sys.argv[1:]:
        case [role, "run"]:
            start_role(role, read_settings(role))
        case [_, "copy-dags"]:
            copy_dags()
        case [role, "heartbeat"]:
            check_heartbeat(read_settings(role))
        case [role, "check"]:
            check_dags(read_settings(role))
        case [role, "airflow", *arguments]:
            become_airflow(read_settings(role), arguments)
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
