// Written by sdtd; it is overwritten by the next deploy.
import java.io.IOException;
import java.io.OutputStream;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.UUID;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.hbase.Cell;
import org.apache.hadoop.hbase.CellUtil;
import org.apache.hadoop.hbase.HConstants;
import org.apache.hadoop.hbase.PrivateCellUtil;
import org.apache.hadoop.hbase.TagType;
import org.apache.hadoop.hbase.client.ClientSideRegionScanner;
import org.apache.hadoop.hbase.client.RegionInfo;
import org.apache.hadoop.hbase.client.Scan;
import org.apache.hadoop.hbase.client.TableDescriptor;
import org.apache.hadoop.hbase.errorhandling.ForeignExceptionDispatcher;
import org.apache.hadoop.hbase.io.HFileLink;
import org.apache.hadoop.hbase.monitoring.TaskMonitor;
import org.apache.hadoop.hbase.regionserver.MemStoreLAB;
import org.apache.hadoop.hbase.regionserver.StoreFileInfo;
import org.apache.hadoop.hbase.snapshot.RestoreSnapshotHelper;
import org.apache.hadoop.hbase.snapshot.SnapshotDescriptionUtils;
import org.apache.hadoop.hbase.snapshot.SnapshotManifest;
import org.apache.hadoop.hbase.snapshot.SnapshotReferenceUtil;
import org.apache.hadoop.hbase.util.CommonFSUtils;

/**
 * A snapshot of one table below a root directory, which is that of HBase or one into which a dump was unpacked.
 *
 * <p>It is exported in the layout of HBase's {@code ExportSnapshot}: its manifest in {@code .hbase-snapshot/NAME}, and its HFiles in
 * {@code archive}. That tool itself needs MapReduce, and can't write to a stream.
 */
final class TableSnapshot {
    final String name;
    private final Configuration configuration;
    private final FileSystem files;
    private final Path root;
    private final Path directory;
    private final SnapshotManifest manifest;

    TableSnapshot(Configuration settings, Path root, String name) throws IOException {
        this.name = name;
        files = root.getFileSystem(settings);
        this.root = files.makeQualified(root);
        configuration = new Configuration(settings);
        // Links to HFiles are resolved against this setting.
        CommonFSUtils.setRootDir(configuration, this.root);
        configuration.setBoolean(MemStoreLAB.USEMSLAB_KEY, false);
        directory = SnapshotDescriptionUtils.getCompletedSnapshotDir(name, this.root);
        manifest = SnapshotManifest.open(configuration, files, directory, SnapshotDescriptionUtils.readSnapshotInfo(files, directory));
    }

    TableDescriptor getDescriptor() {
        return manifest.getTableDescriptor();
    }

    /**
     * Opens the regions in this process, reads all cells, and returns the lines that report them. A table with expiring cells gets no
     * digest: when one expires, an older version can take its place.
     *
     * @param scratch a directory of the same file system for the regions' links
     */
    String summarize(Path scratch) throws Exception {
        var table = getDescriptor().getTableName().getNameAsString();
        var digests = new Digests();
        long count = 0;
        long expiring = 0;
        var links = new Path(scratch, UUID.randomUUID().toString());
        try {
            for (var region : linkRegions(links)) {
                // The batch bounds the memory that a wide row takes.
                var scan = new Scan().readAllVersions().setBatch(10).setCacheBlocks(false);
                try (var scanner = new ClientSideRegionScanner(configuration, files, links, getDescriptor(), region, scan, null)) {
                    for (var result = scanner.next(); result != null; result = scanner.next()) {
                        for (var cell : result.rawCells()) {
                            var digest = digests.streamOf(table);
                            PrivateCellUtil.writeFlatKey(cell, (OutputStream) digest);
                            digest.write(cell.getValueArray(), cell.getValueOffset(), cell.getValueLength());
                            count++;
                            expiring += isExpiring(cell) ? 1 : 0;
                        }
                    }
                }
            }
        } finally {
            files.delete(links, true);
        }
        return expiring == 0 ? digests.formatCount(table, count) : "@count " + count + " " + table + "\n@expiring " + expiring + " " + table;
    }

    /** Adds the manifest and the HFiles to a dump, with their paths below the root after a prefix. */
    void export(DumpStream dump, String prefix) throws IOException {
        for (var file : files.listStatus(directory)) {
            dump.add(prefix + relativize(file.getPath()), files.open(file.getPath()));
        }
        for (var link : listFiles()) {
            // A link follows its file if a compaction moves that to the archive meanwhile.
            dump.add(prefix + relativize(link.getArchivePath()), link.open(files));
        }
    }

    /** Moves an unpacked snapshot below HBase's root. The manifest is first, since it keeps the master's cleaner from the HFiles. */
    void moveTo(Path hbaseRoot) throws IOException {
        var links = listFiles();
        move(directory, new Path(hbaseRoot, relativize(directory)));
        for (var link : links) {
            var target = new Path(hbaseRoot, relativize(link.getArchivePath()));
            // HFiles never change, and another table or snapshot may have this one open.
            if (!isReadable(target)) {
                move(link.getArchivePath(), target);
            }
        }
    }

    /** Creates the regions' directories with links, as cloning does, and returns the regions in the order of their rows. */
    private Iterable<RegionInfo> linkRegions(Path links) throws IOException {
        var status = TaskMonitor.get().createStatus(name);
        var helper = new RestoreSnapshotHelper(configuration, files, manifest, getDescriptor(), links, new ForeignExceptionDispatcher(), status, false);
        var regions = new ArrayList<>(helper.restoreHdfsRegions().getRegionsToAdd());
        regions.removeIf(RegionInfo::isSplit);
        regions.sort(RegionInfo.COMPARATOR);
        return regions;
    }

    private boolean isExpiring(Cell cell) {
        var family = getDescriptor().getColumnFamily(CellUtil.cloneFamily(cell));
        return family.getTimeToLive() != HConstants.FOREVER || PrivateCellUtil.getTag(cell, TagType.TTL_TAG_TYPE).isPresent();
    }

    private Set<HFileLink> listFiles() throws IOException {
        var links = new LinkedHashSet<HFileLink>();
        SnapshotReferenceUtil.visitReferencedFiles(configuration, files, directory, (region, family, file) -> {
            var path = new Path(region.getEncodedName() + "/" + family, file.getName());
            // After a split or a merge, a region refers to the files of earlier regions.
            if (StoreFileInfo.isReference(path)) {
                path = StoreFileInfo.getReferredToFile(path);
            }
            var owner = path.getParent().getParent().getName();
            var link = HFileLink.createPath(getDescriptor().getTableName(), owner, family, path.getName());
            links.add(HFileLink.buildFromHFileLinkPattern(configuration, link));
        });
        return links;
    }

    private String relativize(Path path) {
        return path.toUri().getPath().substring(root.toUri().getPath().length() + 1);
    }

    private boolean isReadable(Path path) {
        try (var content = files.open(path)) {
            return content.transferTo(OutputStream.nullOutputStream()) > 0;
        } catch (IOException missingOrDamaged) {
            return false;
        }
    }

    private void move(Path source, Path target) throws IOException {
        files.delete(target, true);
        files.mkdirs(target.getParent());
        if (!files.rename(source, target)) {
            throw new IOException(source + " can't be renamed to " + target);
        }
    }
}
