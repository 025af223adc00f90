// Written by sdtd; it is overwritten by the next deploy.
import java.io.IOException;
import java.io.OutputStream;
import java.security.NoSuchAlgorithmException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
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
import org.apache.hadoop.hbase.mob.MobConstants;
import org.apache.hadoop.hbase.mob.MobUtils;
import org.apache.hadoop.hbase.monitoring.TaskMonitor;
import org.apache.hadoop.hbase.regionserver.MemStoreLAB;
import org.apache.hadoop.hbase.regionserver.StoreFileInfo;
import org.apache.hadoop.hbase.snapshot.RestoreSnapshotHelper;
import org.apache.hadoop.hbase.snapshot.SnapshotDescriptionUtils;
import org.apache.hadoop.hbase.snapshot.SnapshotManifest;
import org.apache.hadoop.hbase.snapshot.SnapshotReferenceUtil;
import org.apache.hadoop.hbase.util.Bytes;
import org.apache.hadoop.hbase.util.CommonFSUtils;

/**
 * A snapshot of one table below a root directory, which is that of HBase or one into which a dump was unpacked.
 *
 * <p>It is exported in the layout of HBase's {@code ExportSnapshot}: its manifest in {@code .hbase-snapshot/NAME}, and its HFiles in
 * {@code archive}. That tool itself needs MapReduce, and can't write to a stream.
 */
final class TableSnapshot {
    private interface CellVisitor {
        void visit(Cell cell) throws IOException;
    }

    final String name;
    private final Configuration configuration;
    private final FileSystem files;
    private final Path root;
    private final Path directory;
    private final Path scratch;
    private final SnapshotManifest manifest;

    /** {@code scratch} is a directory of the same file system, in which regions are opened. */
    TableSnapshot(Configuration settings, Path root, String name, Path scratch) throws IOException {
        this.name = name;
        this.scratch = scratch;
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
     * Reads all cells, and returns the lines that report them. A table with expiring cells gets no digest: when one expires, an older
     * version can take its place.
     */
    String summarize() throws IOException, NoSuchAlgorithmException {
        var table = getDescriptor().getTableName().getNameAsString();
        var digests = new Digests();
        var digest = digests.streamOf(table);
        var count = new AtomicLong();
        var expiring = new AtomicLong();
        visitCells(new Scan(), cell -> {
            PrivateCellUtil.writeFlatKey(cell, (OutputStream) digest);
            digest.write(cell.getValueArray(), cell.getValueOffset(), cell.getValueLength());
            count.incrementAndGet();
            expiring.addAndGet(isExpiring(cell) ? 1 : 0);
        });
        return expiring.get() == 0 ? digests.formatCount(table, count.get()) : "@count " + count + " " + table + "\n@expiring " + expiring + " " + table;
    }

    /** Adds the manifest and the HFiles to a dump, with their paths below the root after a prefix. */
    void export(DumpStream dump, String prefix) throws IOException {
        for (var file : files.listStatus(directory)) {
            dump.add(prefix + relativize(file.getPath()), files.open(file.getPath()));
        }
        var links = listFiles();
        links.addAll(listMobFiles().values());
        for (var link : links) {
            // A link follows its file if a compaction moves that to the archive meanwhile.
            dump.add(prefix + relativize(link.getArchivePath()), link.open(files));
        }
    }

    /** Moves an unpacked snapshot below HBase's root. The manifest is first, since it protects the HFiles from the master's cleaner. */
    void moveTo(Path hbaseRoot) throws IOException {
        var links = listFiles();
        var mobFiles = listMobFiles();
        mobFiles.values().removeAll(links);
        var live = new Configuration(configuration);
        CommonFSUtils.setRootDir(live, hbaseRoot);
        // Cloning only links the files of the manifest, and the cleaner deletes a file to which nothing links.
        for (var mobFile : mobFiles.entrySet()) {
            var family = mobFile.getKey().getParent().getName();
            var target = mobFile.getValue().getArchivePath();
            var region = target.getParent().getParent();
            var folder = MobUtils.getMobFamilyPath(live, getDescriptor().getTableName(), family);
            files.delete(new Path(folder, mobFile.getKey().getName()), false);
            HFileLink.create(live, files, folder, CommonFSUtils.getTableName(region.getParent()), region.getName(), target.getName(), true);
            links.add(mobFile.getValue());
        }

        move(directory, new Path(hbaseRoot, relativize(directory)));
        for (var link : links) {
            var target = new Path(hbaseRoot, relativize(link.getArchivePath()));
            // HFiles never change, and another table or snapshot may have this one open.
            if (!isReadable(target)) {
                move(link.getArchivePath(), target);
            }
        }
    }

    /** Opens the regions in this process, and visits all versions of the cells that a scan selects. */
    private void visitCells(Scan scan, CellVisitor visitor) throws IOException {
        // The batch bounds the memory that a wide row takes.
        scan.readAllVersions().setBatch(10).setCacheBlocks(false);
        var links = new Path(scratch, UUID.randomUUID().toString());
        try {
            for (var region : linkRegions(links)) {
                try (var scanner = new ClientSideRegionScanner(configuration, files, links, getDescriptor(), region, scan, null)) {
                    for (var result = scanner.next(); result != null; result = scanner.next()) {
                        for (var cell : result.rawCells()) {
                            visitor.visit(cell);
                        }
                    }
                }
            }
        } finally {
            files.delete(links, true);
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

    /**
     * Returns the files with large values (MOB) to which cells refer, by {@code FAMILY/LINK}. The manifest lacks those that a clone, such
     * as a restored table, has only a link to.
     */
    private Map<Path, HFileLink> listMobFiles() throws IOException {
        var links = new HashMap<Path, HFileLink>();
        if (MobUtils.hasMobColumns(getDescriptor())) {
            visitCells(new Scan().setAttribute(MobConstants.MOB_SCAN_RAW, Bytes.toBytes(true)), cell -> {
                if (MobUtils.isMobReferenceCell(cell)) {
                    var owner = MobUtils.getTableName(cell).orElse(getDescriptor().getTableName());
                    var family = Bytes.toString(CellUtil.cloneFamily(cell));
                    var link = HFileLink.createPath(owner, MobUtils.getMobRegionInfo(owner).getEncodedName(), family, MobUtils.getMobFileName(cell));
                    links.put(link, HFileLink.buildFromHFileLinkPattern(configuration, link));
                }
            });
        }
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
