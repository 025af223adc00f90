# Written by sdtd; it is overwritten by the next deploy.
"""Makes Jupyter's server sync the files that it otherwise leaves in the page cache, where a power cut empties them."""

from __future__ import annotations

import os
import shutil
import uuid
from pathlib import Path

from anyio.to_thread import run_sync
from jupyter_server.services.contents.filecheckpoints import AsyncFileCheckpoints
from tornado.web import HTTPError


def sync_path(path: Path) -> None:
    """Flushes a file or a folder to the disk."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def sync_saved_file(os_path: str, **_: object) -> None:
    """Jupyter's `post_save_hook`. Of an upload in chunks, Jupyter only syncs the first."""
    sync_path(Path(os_path))


def copy_atomically(source: Path, target: Path) -> None:
    """Replaces `target` with a copy of `source`, which is on the disk before it gets that name."""
    # Two browser tabs may save the same notebook at once.
    staged = target.with_name(f".copy-{uuid.uuid4().hex}")
    try:
        shutil.copy2(source, staged)
        sync_path(staged)
        staged.replace(target)
    finally:
        staged.unlink(missing_ok=True)
    sync_path(target.parent)


class SyncedCheckpoints(AsyncFileCheckpoints):  # type: ignore[misc]
    """Jupyter's `GenericFileCheckpoints` sync too, but fail for a damaged notebook, which then can't be repaired in the editor."""

    async def _copy(self, src: str, dest: str) -> None:
        # As in Jupyter's own copy, a link stays and a read-only file is not overwritten.
        source, target = Path(src), Path(dest).resolve()
        if target.exists() and not os.access(target, os.W_OK):
            raise HTTPError(403, "%s is read-only", target.name)
        # No notebook is empty, but the checkpoint of a server that did not sync can be.
        if target.suffix == ".ipynb" and source.stat().st_size == 0 and target.exists():
            raise HTTPError(400, "%s is empty, so it does not replace %s", source.name, target.name)
        await run_sync(copy_atomically, source, target)
