//! Package uploads.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

use sdtd_host::PackageUpload;
use sdtd_model::digest::to_hex;
use sdtd_plan_model::Step;

use crate::support::simulator::packages::tar;

use super::transcript::Transcript;

struct Package {
    file: PathBuf,
    sha256: String,
    size: u64,
    step: Step,
}

impl Package {
    fn upload(&self) -> PackageUpload<'_> {
        PackageUpload {
            file: &self.file,
            sha256: &self.sha256,
            size: self.size,
        }
    }
}

fn build_package(transcript: &Transcript, folder: &Path, name: &str, gzip: bool) -> Package {
    build_package_with_text(transcript, (folder, name), gzip, "what it is\n")
}

fn build_package_with_text(
    transcript: &Transcript,
    (folder, name): (&Path, &str),
    gzip: bool,
    about: &str,
) -> Package {
    let mut bytes = tar(&format!("{name}-1/share/about"), about);
    if gzip {
        let fast = flate2::Compression::none();
        let mut packed = flate2::write::GzEncoder::new(Vec::new(), fast);
        packed.write_all(&bytes).unwrap();
        bytes = packed.finish().unwrap();
    }

    let file = folder.join(name);
    std::fs::write(&file, &bytes).unwrap();
    let (sha256, size) = (to_hex(&Sha256::digest(&bytes)), bytes.len() as u64);
    let tools = BTreeMap::from([(
        "bin/tool".to_owned(),
        "#!/bin/sh\nexec echo tool\n".to_owned(),
    )]);

    let step = Step::Package {
        links: BTreeMap::new(),
        private: false,
        name: name.to_owned(),
        version: "1".to_owned(),
        sha256: sha256.clone(),
        store: transcript.path(&format!("/opt/sdtd/store/{name}-1")),
        size,
        strip: 1,
        gzip,
        owner: None,
        tools,
    };
    Package {
        file,
        sha256,
        size,
        step,
    }
}

/// Uploads, unpacks and removes packages, including resumed and corrupted uploads.
pub async fn scenario(transcript: &mut Transcript) {
    let folder = tempfile::tempdir().unwrap();
    let plain = build_package(transcript, folder.path(), "plain", false);
    let packed = build_package(transcript, folder.path(), "packed", true);

    transcript.add_heading("sent and unpacked, plain and compressed; again");
    for package in [&plain, &packed] {
        transcript.send(package.upload()).await;
        transcript
            .run_steps(std::slice::from_ref(&package.step))
            .await;
    }
    transcript
        .run_steps(std::slice::from_ref(&plain.step))
        .await;
    if transcript.host.kind == "local" {
        let about = transcript.path("/opt/sdtd/store/plain-1/share/about");
        assert_eq!(std::fs::read_to_string(about).unwrap(), "what it is\n");
        let tool = std::fs::read_to_string(transcript.path("/opt/sdtd/store/packed-1/bin/tool"));
        assert_eq!(tool.unwrap(), "#!/bin/sh\nexec echo tool\n");
    }

    transcript.add_heading("half of it is there: the other half is sent");
    let half = build_package(transcript, folder.path(), "half", false);
    leave_partial_upload(transcript, &half, half.size / 2, "good").await;
    transcript.send(half.upload()).await;
    transcript.send(half.upload()).await;
    transcript.run_steps(std::slice::from_ref(&half.step)).await;

    transcript.add_heading(
        "a connection that was given up delivers late, beside the next: it is whole all the same",
    );
    let long = "what it is\n".repeat(200_000);
    let twice = build_package_with_text(transcript, (folder.path(), "twice"), false, &long);
    let (state_paths, remote) = (transcript.host.state_paths(), &transcript.host.remote);
    let send = || remote.upload_package(&state_paths, twice.upload(), &|_| {});
    let (late, next) = tokio::join!(send(), send());
    late.and(next).unwrap();
    transcript
        .run_steps(std::slice::from_ref(&twice.step))
        .await;

    transcript
        .add_heading("what is there is not what was sent: it is sent again from the beginning");
    let damaged = build_package(transcript, folder.path(), "damaged", false);
    leave_partial_upload(transcript, &damaged, damaged.size + 1, "bad").await;
    transcript.send(damaged.upload()).await;
    transcript
        .run_steps(std::slice::from_ref(&damaged.step))
        .await;
    transcript.send(damaged.upload()).await;
    transcript
        .run_steps(std::slice::from_ref(&damaged.step))
        .await;

    transcript.add_heading("a tree is removed");
    let path = transcript.path("/opt/sdtd/store/plain-1");
    transcript
        .run_steps(&[Step::Remove { path, data: false }])
        .await;
}

/// Leaves a partial upload of this many bytes on the host. `content` is "good" or "bad".
async fn leave_partial_upload(
    transcript: &mut Transcript,
    package: &Package,
    bytes: u64,
    content: &str,
) {
    let sha256 = package.sha256.clone();
    if transcript
        .host
        .edit_fake_state(|state| _ = state.incoming.insert(sha256, bytes))
    {
        return;
    }
    let upload_path = transcript.host.state_paths().package_path(&package.sha256);
    // For a valid prefix, upload the whole package and truncate it.
    if content == "good" {
        let sent = transcript
            .host
            .remote
            .upload_package(&transcript.host.state_paths(), package.upload(), &|_| {})
            .await;
        sent.unwrap();
        transcript
            .run_unrecorded_script(&format!("truncate -s {bytes} '{upload_path}'"))
            .await;
    } else {
        transcript
            .run_unrecorded_script(&format!("head -c {bytes} /dev/zero >'{upload_path}'"))
            .await;
    }
}
