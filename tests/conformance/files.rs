//! Files, folders and links.

use sdtd_plan_model::{FolderClaim, Step};

use super::transcript::{Transcript, file};

fn dir(path: &str, mode: &str) -> Step {
    Step::Dir {
        path: path.to_owned(),
        owner: None,
        mode: mode.to_owned(),
        claim: FolderClaim::Folder,
    }
}

fn link(path: &str, before: Option<&str>, to: &str) -> Step {
    Step::Link {
        path: path.to_owned(),
        before: before.map(str::to_owned),
        to: to.to_owned(),
    }
}

fn remove(path: &str) -> Step {
    Step::Remove {
        path: path.to_owned(),
        data: false,
    }
}

/// Creates, changes and removes each kind of resource, also after an external change to it.
pub async fn scenario(transcript: &mut Transcript) {
    let folder = transcript.path("/etc/thing");
    let inner = transcript.path("/etc/thing/a b/it's");
    let conf = transcript.path("/etc/thing/conf");
    let here = transcript.path("/opt/thing");
    transcript.watch_paths(&[
        "/etc/thing",
        "/etc/thing/a b",
        "/etc/thing/a b/it's",
        "/etc/thing/conf",
    ]);
    transcript.watch_paths(&["/opt", "/opt/thing", "/nowhere"]);

    transcript.add_heading("folders: new, with others above; again; with other permissions");
    transcript
        .run_steps(&[dir(&inner, "0750"), dir(&folder, "0755")])
        .await;
    transcript.run_steps(&[dir(&inner, "0700")]).await;

    transcript.add_heading("a file: new, again, changed, with other permissions");
    transcript
        .run_steps(&[file(&conf, None, "one\n", "0640")])
        .await;
    transcript
        .run_steps(&[file(&conf, None, "one\n", "0640")])
        .await;
    transcript
        .run_steps(&[file(&conf, Some("one\n"), "two\n", "0640")])
        .await;
    transcript
        .run_steps(&[file(&conf, Some("two\n"), "two\n", "0600")])
        .await;

    transcript.add_heading("a file that is no longer what the plan was made for ends the batch");
    transcript
        .run_steps(&[
            file(&conf, Some("one\n"), "three\n", "0644"),
            dir(&folder, "0700"),
        ])
        .await;
    transcript
        .run_steps(&[file(&conf, None, "three\n", "0644")])
        .await;
    transcript
        .run_steps(&[file(&conf, Some("anything\n"), "two\n", "0644")])
        .await;
    let gone = transcript.path("/etc/thing/gone");
    transcript.watch_paths(&["/etc/thing/gone"]);
    transcript
        .run_steps(&[file(&gone, Some("one\n"), "two\n", "0644")])
        .await;

    transcript.add_heading("links: new, again, elsewhere, to nothing");
    transcript.run_steps(&[link(&here, None, &folder)]).await;
    transcript.run_steps(&[link(&here, None, &folder)]).await;
    transcript
        .run_steps(&[link(&here, Some(&folder), &inner)])
        .await;
    transcript
        .run_steps(&[link(&here, Some(&inner), "/nowhere/at all")])
        .await;

    transcript.add_heading(
        "a link that is no longer what the plan was made for, and a file in its place, stay",
    );
    transcript
        .run_steps(&[link(&here, Some(&folder), &inner)])
        .await;
    transcript.run_steps(&[link(&conf, None, &inner)]).await;

    transcript.add_heading("removing: a link, a file, a folder with all that is in it, nothing");
    transcript.run_steps(&[remove(&here), remove(&conf)]).await;
    transcript.run_steps(&[remove(&folder)]).await;
    transcript
        .run_steps(&[remove(&folder), remove(&here)])
        .await;
}

/// Contents that a shell or a line-based parser could corrupt.
pub async fn special_texts(transcript: &mut Transcript) {
    let long: String = (0..4000)
        .map(|n| format!("key.{n}=value {n} of a long file\n"))
        .collect();
    let texts = [
        ("empty", ""),
        ("no end of line", "one\ntwo"),
        ("only an end of line", "\n"),
        ("empty lines", "\n\na\n\n\n"),
        (
            "quotes",
            "it's \"quoted\" `x` $(x) $HOME ${X} \\ \\n \\\\\n",
        ),
        ("quotes without an end", "it's \"quoted\" `x` $(x) $HOME \\"),
        (
            "the words that end texts",
            "SDTD_END\nSDTD_END_\n@sdtd 1 failed\nEOF\n",
        ),
        (
            "words of the answer",
            "end\nbegin\t1\n|bar\nfile\tx\t644\troot\t3\n",
        ),
        ("spaces and tabs", "  a\t b  \n\t\n"),
        ("other letters", "žluťoučký kůň, 漢字, 🎈\n"),
        ("options and formats", "-n\n-e \\t\n%s %d %%\n"),
        ("ends of lines of another system", "one\r\ntwo\r\n"),
        ("a long file", long.as_str()),
    ];
    for (n, (what, text)) in texts.into_iter().enumerate() {
        let path = transcript.path(&format!("/odd/{n}"));
        transcript.add_heading(what);
        transcript
            .run_steps_without_snapshot(&[file(&path, None, text, "0644")])
            .await;
        transcript.watch_paths(&[&format!("/odd/{n}")]);
        let facts = transcript.facts().await;
        let now = facts.files.get(&path).map(|file| file.text.as_str());
        assert_eq!(now, Some(text), "{}: {what}", transcript.host.kind);
        // The next plan must be able to start from the text that was read.
        transcript
            .run_steps_without_snapshot(&[file(&path, Some(text), "changed\n", "0644")])
            .await;
    }
}
