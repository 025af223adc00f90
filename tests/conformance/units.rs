//! Units that are managed by pid files, and one-time steps.

use std::collections::BTreeMap;

use sdtd_catalog::TemplateRenderer;
use sdtd_plan_model::{FolderClaim, Step, UnitChange};

use crate::support::plans::catalog;

use super::transcript::{Transcript, file, unit_step};

/// Renders the control script of a unit that only sleeps.
fn render_control_script(transcript: &Transcript, unit: &str) -> String {
    let state = format!("{}/units/{unit}", transcript.host.state_paths().state);
    let values = minijinja::context! { unit => minijinja::context! {
        command => ["/bin/sleep", "300"],
        env => BTreeMap::from([("WORD", "it's \"so\"")]),
        environment_file => (),
        state => state, out => transcript.path("/var/log/nap.out"),
        guards => Vec::<String>::new(), nofile => 64, stop_within => 5, reload => ["/bin/true"], before_start => Vec::<String>::new(),
    } };
    let catalog = catalog();
    let text = catalog.shared_template("pidfile.sh.j2").unwrap();
    TemplateRenderer::new()
        .render("pidfile.sh.j2", text, &values)
        .unwrap()
}

/// Starts, reloads, restarts, stops and removes a unit.
pub async fn scenario(transcript: &mut Transcript) {
    let state = transcript.host.state_paths().state;
    let (ctl_path, wanted) = (
        format!("{state}/units/nap/ctl"),
        format!("{state}/units/nap/wanted"),
    );
    let logs = Step::Dir {
        path: transcript.path("/var/log"),
        owner: None,
        mode: "0755".to_owned(),
        claim: FolderClaim::Folder,
    };
    let nap = |to| [unit_step("nap", to)];
    let text = render_control_script(transcript, "nap");
    transcript
        .run_steps_without_snapshot(&[
            logs,
            file(&ctl_path, None, &text, "0755"),
            file(&wanted, None, "a1 b1\n", "0644"),
        ])
        .await;

    transcript.add_heading("it is started; again, with other files, nothing happens");
    transcript.run_steps(&nap(UnitChange::Start)).await;
    transcript
        .run_steps(&[file(&wanted, Some("a1 b1\n"), "a1 b2\n", "0644")])
        .await;
    transcript.run_steps(&nap(UnitChange::Start)).await;

    transcript.add_heading("it reads its files again; it is restarted");
    transcript.run_steps(&nap(UnitChange::Reload)).await;
    transcript
        .run_steps(&[file(&wanted, Some("a1 b2\n"), "a2 b2\n", "0644")])
        .await;
    transcript.run_steps(&nap(UnitChange::Restart)).await;

    transcript.add_heading("it is stopped, and again; a restart starts what does not run");
    transcript.run_steps(&nap(UnitChange::Stop)).await;
    transcript.run_steps(&nap(UnitChange::Stop)).await;
    transcript.run_steps(&nap(UnitChange::Restart)).await;

    transcript.add_heading("it is taken away");
    transcript.run_steps(&nap(UnitChange::Disable)).await;
    let path = format!("{state}/units/nap");
    transcript
        .run_steps(&[Step::Remove { path, data: false }])
        .await;
    transcript.run_steps(&nap(UnitChange::Stop)).await;
}

/// A one-time hook fails, then succeeds, and then does not run again.
pub async fn once(transcript: &mut Transcript) {
    let (hook, marker) = (
        transcript.path("/hooks/make.sh"),
        transcript.path("/state/once-make"),
    );
    let trace = transcript.path("/trace");
    let make = Step::Once {
        name: "make".to_owned(),
        hook: hook.clone(),
        marker: marker.clone(),
        user: None,
        env: BTreeMap::from([
            ("TRACE".to_owned(), trace.clone()),
            ("WORD".to_owned(), "it's $X".to_owned()),
        ]),
        within: 60,
    };
    let text = |code: u8| {
        format!(
            "#!/bin/sh\nprintf '%s:%s\\n' \"$WORD\" \"${{SDTD_RESUMED:-}}\" >>\"$TRACE\"\nexit {code}\n"
        )
    };
    let after = transcript.path("/after");
    let end = file(&after, None, "after\n", "0644");
    transcript.watch_paths(&["/after"]);
    transcript
        .run_steps_without_snapshot(&[Step::Dir {
            path: transcript.path("/state"),
            owner: None,
            mode: "0755".to_owned(),
            claim: FolderClaim::Folder,
        }])
        .await;

    transcript.add_heading("it fails: it is not done, and what stands behind it is not either");
    transcript
        .run_steps(&[
            file(&hook, None, &text(3), "0755"),
            make.clone(),
            end.clone(),
        ])
        .await;

    transcript.add_heading("it is mended and done, then never again");
    transcript
        .run_steps(&[
            file(&hook, Some(&text(3)), &text(0), "0755"),
            make.clone(),
            end.clone(),
        ])
        .await;
    transcript.run_steps(&[make, end]).await;

    if transcript.host.kind == "local" {
        let trace = std::fs::read_to_string(trace).unwrap();
        assert_eq!(
            trace, "it's $X:\nit's $X:1\n",
            "the second attempt has `SDTD_RESUMED` set"
        );
    }
}
