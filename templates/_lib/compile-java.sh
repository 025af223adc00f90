# shellcheck shell=sh
# Compiles sources once for each of their versions, and prints the folder of their classes. The class path must have
# Eclipse's compiler (ecj), since the hosts' Java has none.
compile_java() ( # JAVA CLASS_PATH CACHE_FOLDER SOURCE…
    compiler=$1 class_path=$2 cache=$3
    shift 3
    target=$cache/classes-$(printf '%s\n' "$class_path" | cat - "$@" | sha256sum | cut -c 1-12)
    if [ ! -d "$target" ]; then
        built=$(mktemp -d "$cache/built.XXXXXX") || exit
        trap 'rm -rf "$built"' EXIT
        "$compiler" -Xms16m -Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$class_path" org.eclipse.jdt.internal.compiler.batch.Main \
            -11 -encoding UTF-8 -proc:none -nowarn -d "$built" "$@" </dev/null >&2 || exit
        # A power cut must not leave a folder of empty files. The move fails if another process was faster.
        sync -f "$built" || exit
        mv -T "$built" "$target" 2>/dev/null || [ -d "$target" ] || exit
    fi
    printf '%s\n' "$target"
)
