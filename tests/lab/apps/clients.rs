//! The usual drivers of PostgreSQL, and Kafka Streams, in a cluster with security.

use crate::support::cli::Cli;
use crate::support::lab::Lab;

use super::{shell, try_shell, wait_for_output, write_inventory};

const DATABASES: &str = "  haproxy: {}
  postgresql:
    servers: 2
    databases:
      shop: { extensions: [pg_trgm], init: schema.sql }
      blog:
";

/// Each job fails, and the deploy with it, unless its driver finds the rows of the `init` file.
const APPS: &str = r#"  django:
    from: python
    python: requirements.lock
    run: python check.py
    runs: once
    env: { DATABASE_URL: "${postgresql.shop.primary}", BLOG_URL: "${postgresql.blog.primary}", PYTHONPATH: lib }
  javascript:
    from: node
    run: node check.js
    needs: [node]
    runs: once
    env: { DATABASE_URL: "${postgresql.shop.primary}" }
  report: { from: python, run: "true", schedule: "30 2 * * SAT-SUN", timezone: Asia/Tokyo }
"#;

const PYTHON_CLIENT: &str = r#"
import os, dj_database_url, django.conf, psycopg2, sqlalchemy
QUERY = "select count(*) from items where name % 'bicycles'"

with sqlalchemy.create_engine(os.environ["DATABASE_URL"].replace("postgresql:", "postgresql+psycopg2:")).begin() as connection:
    connection.execute(sqlalchemy.text("insert into items values ('bicycle')"))

django.conf.settings.configure(DATABASES={"default": dj_database_url.config()})
from django.db import connection
cursor = connection.cursor()
cursor.execute(QUERY)
assert cursor.fetchone()[0] >= 2

psycopg2.connect(os.environ["BLOG_URL"])
try:
    psycopg2.connect(os.environ["BLOG_URL"], dbname="shop")
    raise SystemExit("the blog can enter the shop's database")
except psycopg2.OperationalError as error:
    assert "permission denied" in str(error), error
"#;

const JAVASCRIPT_CLIENT: &str = r#"
const pool = new (require("pg").Pool)({ connectionString: process.env.DATABASE_URL });
pool.query("update items set name = name").then((result) => process.exit(result.rowCount ? 0 : 1));
"#;

const SCHEMA: &str = "create table items (name text);
create index on items using gin (name gin_trgm_ops);
copy items from stdin;
bicycle
\\.
";

pub fn databases_and_kafka_streams_work_with_security(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = &Cli::new();
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/wordcount");
    cli.write("python/check.py", PYTHON_CLIENT);
    cli.write(
        "python/requirements.txt",
        "django\ndj-database-url\npsycopg2-binary\nsqlalchemy\n",
    );
    cli.write("node/check.js", JAVASCRIPT_CLIENT);
    cli.write("node/package.json", "{}");
    shell(
        cli,
        &format!(
            "cp -r {example}/app .; mvn -q -f app package
             sdtd lock-requirements python/requirements.txt; cd node; npm install pg@8"
        ),
    );

    let inventory = std::fs::read_to_string(format!("{example}/inventory.yaml")).unwrap();
    let rest = &inventory[inventory.find("security:").unwrap()..];
    let rest = rest.replace("services:\n", &format!("services:\n{DATABASES}"));
    write_inventory(cli, &format!("{rest}{APPS}"));

    // A failed `init` file leaves no database behind, so the next deploy runs the corrected file.
    cli.write("schema.sql", &format!("{SCHEMA}select wrong;\n"));
    try_shell(cli, "sdtd deploy --yes")
        .assert_code(1)
        .assert_contains(&["database `shop`", "line 6", "\"wrong\""]);
    cli.write("schema.sql", SCHEMA);
    let deployed = try_shell(cli, "sdtd deploy --yes --verbose").assert_success();
    cli.assert_up_to_date(&cli.path("inventory.yaml"));
    let password = shell(cli, "sdtd secret postgresql databases.shop.password");
    assert!(!deployed.combined().contains(password.trim()));

    shell(
        cli,
        "sdtd produce lines 'all streams lead to Kafka'; sdtd produce lines 'hello Kafka streams'",
    );
    let counts = "sdtd consume word-counts --key kafka | sed 's/^/kafka=/'";
    wait_for_output(cli, counts, "kafka=2");
    wait_for_output(cli, "sdtd logs --only report", "02:30 JST");

    // The count resumes from the internal topics that Kafka Streams has created.
    shell(
        cli,
        "sdtd restart --only wordcount --yes; sdtd produce lines Kafka",
    );
    wait_for_output(cli, counts, "kafka=3");
    shell(cli, "sdtd status; sdtd destroy --yes");
}
