#!/usr/bin/python3
# Written by sdtd; it is overwritten by the next deploy.
"""Stands in for Grafana where that can't be installed. It draws no charts, has no login, and sends no alerts.

stand_in.py serve GRAFANA_INI  loads Grafana's files, fails if one has a mistake, and answers the paths below
stand_in.py check GRAFANA_INI  asks each data source one question, and fails if one does not answer

/               a page with the data sources, the number of rows of each panel, and the alert rules
/stand-in.json  the same as JSON
/api/health     as in Grafana: whether its own database answers
/healthz        as in Grafana: whether the process answers
"""

import concurrent.futures
import configparser
import contextlib
import html
import http.client
import http.server
import json
import os
import pathlib
import re
import socketserver
import ssl
import sys
import urllib.parse

import psycopg2
import yaml

INFLUXDB, POSTGRESQL = "influxdb", "grafana-postgresql-datasource"
FIRST_QUESTION = {INFLUXDB: "SHOW DATABASES", POSTGRESQL: "select 1"}
# The data sources that are part of Grafana itself, such as that of expressions.
BUILT_IN_SOURCES = {"__expr__", "-100", "grafana", "-- Grafana --", "-- Dashboard --", "-- Mixed --"}
UNIT_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800, "M": 2592000, "y": 31536000}
TIMEOUT = 3

# The required and the optional keys of each part of a provisioning file, from Grafana's documentation.
KEYS = {
    "data source file": ("apiVersion datasources", "prune deleteDatasources"),
    "data source": ("name uid type access url", "orgId user isDefault editable version jsonData secureJsonData"),
    "provider file": ("apiVersion providers", ""),
    "provider": ("name type options", "orgId folder folderUid disableDeletion allowUiUpdates updateIntervalSeconds"),
    "alert file": (
        "apiVersion",
        "groups deleteRules contactPoints deleteContactPoints policies resetPolicies templates deleteTemplates "
        "muteTimes deleteMuteTimes",
    ),
    "rule group": ("name folder interval rules", "orgId"),
    "rule": (
        "uid title data",
        "condition for keepFiringFor noDataState execErrState annotations labels isPaused dashboardUid panelId "
        "notification_settings record missing_series_evals_to_resolve",
    ),
    "rule query": ("refId datasourceUid model", "queryType relativeTimeRange"),
    "contact point": ("name receivers", "orgId"),
    "receiver": ("type settings", "uid disableResolveMessage"),
}


class FileMistake(Exception):
    """A file has a mistake."""


class QueryError(Exception):
    """A data source did not answer, or refused a query."""


def check_keys(path, kind, entry):
    """Returns a part of a provisioning file. Fails if it lacks a required key, or has an unknown one."""
    if not isinstance(entry, dict):
        raise FileMistake(f"{path}: the {kind} must be a map")
    required, optional = (set(names.split()) for names in KEYS[kind])
    for key in sorted(required - set(entry)):
        raise FileMistake(f"{path}: the {kind} lacks the key `{key}`")
    for key in sorted(set(entry) - required - optional):
        raise FileMistake(f"{path}: the {kind} has the unknown key `{key}`")
    return entry


def read_file(path):
    """Returns the content of a JSON or YAML file."""
    try:
        text = path.read_text(encoding="utf-8")
        return json.loads(text) if path.suffix == ".json" else yaml.safe_load(text)
    except (OSError, ValueError, yaml.YAMLError) as error:
        raise FileMistake(f"{path}: {error}") from error


def read_provisioning_files(folder, kind):
    """Yields the path and the content of each provisioning file in a folder."""
    for path in sorted(folder.iterdir()):
        if path.suffix in (".yaml", ".yml", ".json"):
            yield path, check_keys(path, kind, read_file(path))


def read_settings(path):
    """Returns the sections of grafana.ini."""
    parser = configparser.ConfigParser(interpolation=configparser.Interpolation())
    parser.read_string(pathlib.Path(path).read_text(encoding="utf-8"))
    return {
        name: {key: value.removeprefix('"""').removesuffix('"""') for key, value in section.items()}
        for name, section in parser.items()
    }


def load_sources(provisioning):
    """Returns the data sources by uid."""
    sources = {}
    for path, content in read_provisioning_files(provisioning / "datasources", "data source file"):
        for source in content["datasources"]:
            sources[check_keys(path, "data source", source)["uid"]] = source
    return sources


def find_source(path, sources, reference):
    """Returns the uid of the data source that a panel or rule names; an empty text for one of Grafana's own."""
    name = reference.get("uid") if isinstance(reference, dict) else reference
    if name in BUILT_IN_SOURCES:
        return ""
    for uid, source in sources.items():
        if name in (uid, source["name"]) or (not name and source.get("isDefault")):
            return uid
    raise FileMistake(f"{path}: there is no data source `{name or 'default'}`; there are: {', '.join(sources)}")


def load_panels(provisioning, sources):
    """Returns the panels of all dashboards, each with its queries."""
    panels, paths_by_uid = [], {}
    for path, content in read_provisioning_files(provisioning / "dashboards", "provider file"):
        for provider in content["providers"]:
            folder = pathlib.Path(check_keys(path, "provider", provider)["options"]["path"])
            for file in sorted(folder.rglob("*.json")):
                dashboard = read_file(file)
                if not isinstance(dashboard, dict) or not dashboard.get("title"):
                    raise FileMistake(f"{file}: the dashboard lacks the key `title`")
                first = paths_by_uid.setdefault(dashboard.get("uid") or file, file)
                if first != file:
                    raise FileMistake(f"{file}: {first} has the same `uid`")
                panels.extend(panels_of_dashboard(file, dashboard, sources))
    return panels


def panels_of_dashboard(path, dashboard, sources):
    """Yields the panels of a dashboard that have queries, including those in collapsed rows."""
    start = re.match(r"now-(\d+)([smhdwMy])", dashboard.get("time", {}).get("from", ""))
    seconds = int(start[1]) * UNIT_SECONDS[start[2]] if start else 6 * 3600
    variables = dashboard.get("templating", {}).get("list", [])
    values = {variable["name"]: variable.get("current", {}).get("value", "") for variable in variables}
    for outer in dashboard.get("panels", []):
        for panel in [outer, *outer.get("panels", [])]:
            queries = []
            for target in panel.get("targets", []):
                uid = find_source(path, sources, target.get("datasource") or panel.get("datasource"))
                if uid and not target.get("hide"):
                    text = target.get("rawSql") or target.get("query") or ""
                    queries.append((uid, expand_macros(expand_variables(text, values), seconds)))
            if queries:
                yield {"dashboard": dashboard["title"], "title": panel.get("title", ""), "queries": queries}


def expand_variables(text, values):
    """Replaces the variables of a dashboard by their saved values; of several values, by the first."""
    for name, value in values.items():
        first = str(value[0] if isinstance(value, list) and value else value)
        text = re.sub(r"\$(?:NAME\b|[{]NAME(?::\w+)?[}])".replace("NAME", re.escape(name)), lambda _: first, text)
    return text


def expand_macros(text, seconds):
    """Replaces Grafana's common macros, for a time range of so many seconds until now."""
    start = f"(now() - interval '{seconds} seconds')"
    time_group = r"floor(extract(epoch from \1) / 60) * 60"
    for pattern, replacement in [
        (r"\$timeFilter\b", f"time >= now() - {seconds}s AND time <= now()"),
        (r"\$(?:__)?interval\b", f"{max(seconds // 500, 1)}s"),
        (r"\$__timeFilter\(([^)]+)\)", rf"\1 between {start} and now()"),
        (r"\$__timeFrom\(\)", start),
        (r"\$__timeTo\(\)", "now()"),
        (r"\$__time\(([^)]+)\)", r'\1 as "time"'),
        (r"\$__timeGroupAlias\(([^,]+),[^)]+\)", time_group + ' as "time"'),
        (r"\$__timeGroup\(([^,]+),[^)]+\)", time_group),
    ]:
        text = re.sub(pattern, replacement, text)
    return text


def load_alert_rules(provisioning, sources):
    """Checks the files of alerts. Returns the titles of their rules."""
    titles = []
    for path, content in read_provisioning_files(provisioning / "alerting", "alert file"):
        for contact_point in content.get("contactPoints", []):
            for receiver in check_keys(path, "contact point", contact_point)["receivers"]:
                check_keys(path, "receiver", receiver)
        for group in content.get("groups", []):
            for rule in check_keys(path, "rule group", group)["rules"]:
                check_rule(path, rule, sources)
                titles.append(rule["title"])
    return titles


def check_rule(path, rule, sources):
    """Fails if an alert rule names a data source or a query that does not exist."""
    for query in check_keys(path, "rule", rule)["data"]:
        find_source(path, sources, check_keys(path, "rule query", query)["datasourceUid"])
    if "record" not in rule and rule.get("condition") not in [query["refId"] for query in rule["data"]]:
        raise FileMistake(f"{path}: the `condition` of the rule `{rule['title']}` is not the `refId` of one of its queries")


def count_postgresql_rows(address, statement, **login):
    """Runs a statement in PostgreSQL. Returns the number of rows."""
    host, port = address.rsplit(":", 1)
    # Without `sslcert` it looks for a certificate in $HOME, which it may not enter.
    options = {"connect_timeout": TIMEOUT, "options": "-c statement_timeout=10s", "sslcert": "/nonexistent"}
    try:
        with contextlib.closing(psycopg2.connect(host=host, port=port, **options, **login)) as connection:
            cursor = connection.cursor()
            cursor.execute(statement)
            return cursor.rowcount
    except psycopg2.Error as error:
        raise QueryError(" ".join(str(error).split())) from error


def count_influxdb_rows(source, statement):
    """Runs a statement in InfluxDB. Returns the number of rows with a value; `GROUP BY time` also gives empty ones."""
    parameters = {"db": source["jsonData"]["dbName"], "q": statement}
    if "user" in source:
        parameters.update(u=source["user"], p=source["secureJsonData"]["password"].replace("$$", "$"))
    url = urllib.parse.urlsplit(source["url"])
    if url.scheme == "https":
        context = ssl.create_default_context(cadata=source["secureJsonData"]["tlsCACert"])
        connection = http.client.HTTPSConnection(url.netloc, timeout=TIMEOUT, context=context)
    else:
        connection = http.client.HTTPConnection(url.netloc, timeout=TIMEOUT)
    try:
        with contextlib.closing(connection):
            connection.request("GET", "/query?" + urllib.parse.urlencode(parameters))
            response = connection.getresponse()
            if response.status >= 500:
                raise QueryError(f"{url.netloc} answers with the status {response.status}")
            answer = json.load(response)
    except (OSError, ValueError, http.client.HTTPException) as error:
        raise QueryError(f"{url.netloc} does not answer: {error}") from error
    count = 0
    for result in answer.get("results", [answer]):
        if "error" in result:
            raise QueryError(result["error"])
        for series in result.get("series", []):
            count += sum(any(isinstance(value, (int, float, str)) for value in row[1:]) for row in series.get("values", []))
    return count


def count_rows(source, statement):
    """Runs a statement in a data source. Returns the number of rows."""
    if not statement:
        raise QueryError("the stand-in runs only queries that are written as text, not those of the query builder")
    if source["type"] == INFLUXDB:
        return count_influxdb_rows(source, statement)
    options = source["jsonData"]
    return count_postgresql_rows(
        source["url"],
        statement,
        dbname=options["database"],
        user=source["user"],
        password=source["secureJsonData"]["password"].replace("$$", "$"),
        sslmode=options["sslmode"],
        sslrootcert=options.get("sslRootCertFile"),
    )


class StandIn:
    """Grafana's settings, data sources, panels and alert rules, and the answers to their queries."""

    def __init__(self, settings_path):
        self.settings = read_settings(settings_path)
        provisioning = pathlib.Path(self.settings["paths"]["provisioning"])
        self.sources = load_sources(provisioning)
        self.panels = load_panels(provisioning, self.sources)
        self.alert_rules = load_alert_rules(provisioning, self.sources)

    def is_database_healthy(self):
        """Whether Grafana could log in to its own database."""
        database = self.settings["database"]
        if database["type"] == "sqlite3":
            return os.access(os.path.dirname(database["path"]), os.W_OK)
        try:
            count_postgresql_rows(
                database["host"],
                "select 1",
                dbname=database["name"],
                user=database["user"],
                password=database["password"],
                sslmode=database["ssl_mode"],
                sslrootcert=database.get("ca_cert_path"),
            )
        except QueryError as error:
            print(f"the database does not answer: {error}", flush=True)
            return False
        return True

    def ask_source(self, uid):
        """Asks a data source one question. Returns its uid and the error, which is empty if it answers."""
        source = self.sources[uid]
        try:
            count_rows(source, FIRST_QUESTION[source["type"]])
        except QueryError as error:
            return {"uid": uid, "error": str(error)}
        return {"uid": uid, "error": ""}

    def run_panel(self, panel):
        """Runs the queries of a panel. Returns its titles, the number of rows, and the error, which can be empty."""
        result = {"dashboard": panel["dashboard"], "title": panel["title"], "rows": 0, "error": ""}
        try:
            result["rows"] = sum(count_rows(self.sources[uid], statement) for uid, statement in panel["queries"])
        except QueryError as error:
            result["error"] = str(error)
        return result

    def report(self):
        """Asks all data sources and runs all panels."""
        with concurrent.futures.ThreadPoolExecutor(max_workers=5) as pool:
            sources, panels = pool.map(self.ask_source, self.sources), pool.map(self.run_panel, self.panels)
            return {"stand_in": True, "data_sources": list(sources), "panels": list(panels), "alert_rules": self.alert_rules}


def html_table(title, columns, rows):
    """Returns a heading and a table."""
    lines = [f"<h2>{title}</h2>", "<table cellpadding=4>", "<tr>" + "".join(f"<th align=left>{name}" for name in columns)]
    for row in rows:
        lines.append("<tr>" + "".join(f"<td>{html.escape(str(cell))}" for cell in row))
    return "\n".join([*lines, "</table>"])


def html_page(report):
    """Returns a report as a page."""
    sources = [(source["uid"], source["error"] or "answers") for source in report["data_sources"]]
    return "\n".join(
        [
            "<!doctype html><html lang=en><title>Stand-in for Grafana</title>",
            "<h1>This is a stand-in, not Grafana</h1>",
            "<p>It has loaded Grafana's files and run the queries of the dashboards. It draws no charts and sends no alerts.",
            "For Grafana itself, replace <code>stand_in: true</code> in the inventory by <code>package:</code> with its archive.",
            html_table("Data sources", ["uid", "state"], sources),
            html_table("Panels", ["dashboard", "panel", "rows", "error"], [panel.values() for panel in report["panels"]]),
            html_table("Alert rules", ["title"], [[title] for title in report["alert_rules"]]),
            "<p><a href=stand-in.json>The same as JSON</a>",
        ]
    )


class PageServer(socketserver.ThreadingTCPServer):
    """Grafana's HTTP port."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, stand_in):
        server = stand_in.settings["server"]
        super().__init__((server["http_addr"], int(server["http_port"])), PageHandler)
        self.stand_in = stand_in

    def handle_error(self, request, client_address):
        """Logs an error, unless a client reset its connection, as the load balancer does after a check."""
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)


class PageHandler(http.server.BaseHTTPRequestHandler):
    """Answers the paths of the stand-in."""

    timeout = 30

    def do_GET(self):
        stand_in, path = self.server.stand_in, urllib.parse.urlsplit(self.path).path
        if path == "/healthz":
            self.answer(200, "text/plain", "Ok")
        elif path == "/api/health":
            status, state = (200, "ok") if stand_in.is_database_healthy() else (503, "failing")
            self.answer(status, "application/json", json.dumps({"database": state, "version": "stand-in"}))
        elif path == "/stand-in.json":
            self.answer(200, "application/json", json.dumps(stand_in.report()))
        elif path == "/":
            self.answer(200, "text/html", html_page(stand_in.report()))
        else:
            self.answer(404, "text/plain", "The stand-in for Grafana has no such page.")

    def answer(self, status, content_type, text):
        """Sends the response."""
        body = text.encode()
        self.send_response(status)
        self.send_header("Content-Type", content_type + "; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments):
        """Keeps the checks out of the log."""


def main():
    if len(sys.argv) != 3 or sys.argv[1] not in ("serve", "check"):
        sys.exit("usage: stand_in.py serve | check GRAFANA_INI")
    try:
        stand_in = StandIn(sys.argv[2])
    except FileMistake as mistake:
        sys.exit(f"ERROR: {mistake}")
    if sys.argv[1] == "serve":
        print(f"this is a stand-in for Grafana, with {len(stand_in.panels)} panels", flush=True)
        PageServer(stand_in).serve_forever()
    for answer in map(stand_in.ask_source, stand_in.sources):
        if answer["error"]:
            sys.exit(f"the data source {answer['uid']} fails: {answer['error']}")
    print("all data sources answer")


if __name__ == "__main__":
    main()
