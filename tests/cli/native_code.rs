//! Programs for another architecture among the user's files.

use crate::support::cli::{Cli, CommandOutput};

/// The offset of `e_machine` in an ELF header.
const MACHINE_OFFSET: usize = 18;
const EM_X86_64: u8 = 62;
const EM_AARCH64: u8 = 183;

/// Replaces nginx by an essential package: without root, a plan refuses a package that is missing.
const NGINX_STAND_IN: &str = "title: nginx
user: root
versions: { distribution: {} }
package:
  link: /opt/sdtd-nginx
  sources: [{ distribution: { packages: [dash], home: /usr/bin } }]
";

/// Plans an app with these options, whose folder has a program that this machine can't run.
fn plan_app_with_foreign_program(options: &str) -> CommandOutput {
    let cli = Cli::new();
    let mut program = std::fs::read("/bin/true").unwrap();
    program[MACHINE_OFFSET] = match program[MACHINE_OFFSET] {
        EM_X86_64 => EM_AARCH64,
        _ => EM_X86_64,
    };
    std::fs::write(cli.write("tools/bin/draw", ""), program).unwrap();
    cli.write_inventory(&format!(
        "cluster: c\nhosts:\n  a: {{ connection: local, address: 127.0.9.7, root: {} }}\n\
         apps:\n  tools: {{ from: ./tools, {options} }}\n",
        cli.path("host").display()
    ));
    cli.write("my/nginx/service.yaml", NGINX_STAND_IN);
    cli.run(&["plan", "--templates", "my"])
}

#[test]
fn an_app_with_a_foreign_program_is_refused_with_the_path_in_its_folder() {
    plan_app_with_foreign_program("run: bin/draw")
        .assert_code(1)
        .assert_contains(&["tools has `bin/draw`, which is built for"]);
}

#[test]
fn a_static_site_may_offer_a_foreign_program() {
    plan_app_with_foreign_program("static: true, port: 8090").assert_success();
}
