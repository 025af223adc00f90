//! InfluxDB's control script: when it reports to the load balancer that a server has caught up.

use sdtd_testkit::ShellTest;

use crate::support::golden::project_path;

/// Prints the next state of the server `own`. `newest` has the time of the newest point of each
/// server that answers.
const NEXT_STATE: &str = "import control
control.time.sleep = lambda seconds: 0
def query(address, statement, database='', timeout=0):
    if address not in newest:
        raise control.QueryError('no answer')
    since = int(statement.split('time >= ')[1].split()[0]) if 'time >= ' in statement else 1
    return [[newest[address]]] if newest[address] >= since else []
control.query = query
settings = {'address': 'own', 'peers': ['a', 'b'], 'compared_database': 'd', 'compared_measurements': ['m']}
print(control.next_state(settings, control.CURRENT))
";

#[test]
fn a_server_is_behind_only_while_another_one_answers_with_a_newer_point() {
    let test = ShellTest::new(&["sh"]);
    let script = std::fs::read_to_string(project_path("templates/influxdb/programs/control.py"));
    test.write("control.py", &script.unwrap());
    let cases = [
        ("{'own': 0, 'a': 0, 'b': 0}", "is current"),
        ("{'own': 5, 'a': 5, 'b': 4}", "is current"),
        ("{'own': 5, 'a': 4, 'b': 6}", "is behind another server"),
        ("{'own': 0, 'b': 6}", "is behind another server"),
        ("{'own': 0}", "is current"),
        ("{'a': 5, 'b': 5}", "does not answer"),
    ];
    sdtd_testkit::require_programs(&["python3"]);
    for (newest, state) in cases {
        test.write("case.py", &format!("newest = {newest}\n{NEXT_STATE}"));
        let output = test.run("exec python3 -B case.py");
        assert_eq!(
            output.stdout.lines().last(),
            Some(state),
            "{newest}: {output:?}"
        );
    }
}
