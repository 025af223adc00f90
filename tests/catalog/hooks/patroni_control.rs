//! Patroni's control script: when it writes settings to ZooKeeper, and when it requests a
//! switchover.

use sdtd_testkit::{ScriptOutput, ShellTest};

use crate::support::golden::project_path;

/// Creates a folder with the control script, for Python programs to import.
fn folder_with_script() -> ShellTest {
    let test = ShellTest::new(&["sh"]);
    let script = std::fs::read_to_string(project_path("templates/postgresql/programs/control.py"));
    test.write("control.py", &script.unwrap());
    test
}

/// Runs a Python program with `sleep` disabled.
fn run_python(test: &ShellTest, program: &str) -> ScriptOutput {
    sdtd_testkit::require_programs(&["python3"]);
    let no_waits = "import control\ncontrol.time.sleep = lambda seconds: 0\n";
    test.write("case.py", &format!("{no_waits}{program}"));
    test.run("exec python3 -B case.py")
}

#[test]
fn a_standby_takes_over_only_from_a_primary() {
    let test = folder_with_script();
    // Columns: the other servers, Patroni's responses, and the expected requests.
    let (is_primary, switch) = ("GET /primary\n", "POST /switchover\n");
    let cases = [
        ("", "[]", String::new()),
        ("h2 h3", "[503]", is_primary.to_owned()),
        // Patroni does not run.
        ("h2 h3", "[0]", is_primary.to_owned()),
        ("h2 h3", "[200, 200]", [is_primary, switch].concat()),
        // At first no standby is ready.
        (
            "h2 h3",
            "[200, 412, 200, 200]",
            [is_primary, switch].concat().repeat(2),
        ),
    ];
    for (peers, answers, requests) in cases {
        let program = format!(
            "import os
os.environ['SDTD_PEERS'] = '{peers}'
answers = {answers}
def answer(server, method, path, content=''):
    print(method, path)
    return answers.pop(0), ''
control.ask_patroni = answer
control.hand_over_primary({{'name': 'h1'}})
"
        );
        let output = run_python(&test, &program);
        assert!(output.is_success(), "{peers}, {answers}: {output:?}");
        assert_eq!(output.stdout, requests, "{peers}, {answers}");
    }
}

#[test]
fn changed_settings_are_written_to_zookeeper_once() {
    let test = folder_with_script();
    let patronictl = "cat >>asked; echo >>asked; [ ! -e refused ]";
    test.write_program("patronictl", patronictl);
    let apply = |ttl: u32| {
        let program = format!(
            "server = {{'scope': 'c', 'postgresql': {{'data_dir': 'server/main'}}}}
server['bootstrap'] = {{'dcs': {{'ttl': {ttl}}}}}
print(control.apply_shared_settings(server))
"
        );
        test.write("asked", "");
        let output = run_python(&test, &program);
        assert!(output.is_success(), "{output:?}");
        (output.stdout, test.read("asked"))
    };
    let answer = |is_done: &str, requests: &str| (format!("{is_done}\n"), requests.to_owned());

    // The database does not exist yet: Patroni creates it with these settings.
    test.write("server/log", "");
    assert_eq!(apply(20), answer("True", ""));
    test.write("server/main/PG_VERSION", "15\n");
    assert_eq!(apply(20), answer("True", ""));
    assert_eq!(apply(30), answer("True", "{\"ttl\": 30}\n"));
    assert_eq!(apply(30), answer("True", ""));

    // ZooKeeper can't be reached: the next start tries again.
    test.write("refused", "");
    let three_times = "{\"ttl\": 40}\n".repeat(3);
    assert_eq!(apply(40), answer("False", &three_times));
    assert_eq!(apply(40), answer("False", &three_times));
}
