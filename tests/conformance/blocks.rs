//! Marked blocks in files that sdtd does not manage.

use sdtd_plan_model::Step;

use super::transcript::{Transcript, file};

fn block(path: &str, name: &str, after: Option<&str>) -> Step {
    Step::Block {
        path: path.to_owned(),
        name: name.to_owned(),
        before: None,
        after: after.map(str::to_owned),
    }
}

/// Inserts, replaces and removes blocks. The file's other lines stay unchanged.
pub async fn scenario(transcript: &mut Transcript) {
    let (new, old, open) = (
        transcript.path("/etc/new"),
        transcript.path("/etc/old"),
        transcript.path("/etc/open"),
    );
    transcript.watch_paths(&["/etc/new", "/etc/old", "/etc/open"]);
    let own = "# it's mine\nPATH=\"$PATH:\\x\"\n  umask 022\n";
    let first = [
        file(&old, None, own, "0600"),
        file(&open, None, "no end of line", "0644"),
    ];
    transcript.run_steps_without_snapshot(&first).await;

    transcript.add_heading(
        "put into a file that is not there, one with lines, one whose last line has no end",
    );
    for path in [&new, &old, &open] {
        transcript
            .run_steps(&[block(
                path,
                "sdtd c",
                Some("export A='b c'\nPATH=\"$PATH:/opt/x/bin\""),
            )])
            .await;
    }
    transcript.add_heading("the same again, then another text");
    transcript
        .run_steps(&[block(
            &old,
            "sdtd c",
            Some("export A='b c'\nPATH=\"$PATH:/opt/x/bin\""),
        )])
        .await;
    transcript
        .run_steps(&[block(&old, "sdtd c", Some("one line"))])
        .await;

    transcript
        .add_heading("a second cluster's block stands beside it, and each is taken out alone");
    transcript
        .run_steps(&[block(&old, "sdtd other", Some("theirs"))])
        .await;
    transcript
        .run_steps(&[block(&old, "sdtd c", Some("mine again"))])
        .await;
    transcript
        .run_steps(&[block(&old, "sdtd other", None)])
        .await;
    transcript
        .run_steps(&[block(&old, "sdtd c", None), block(&new, "sdtd c", None)])
        .await;
    transcript.run_steps(&[block(&old, "sdtd c", None)]).await;
}
