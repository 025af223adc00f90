# Asks whether this host could install the packages in $packages by itself; it changes nothing.
# Exit code 0 is yes. With 1 its own mirrors don't give them, with 2 nothing can be installed here.
# The reasons are in apt-get's own lines that begin with `E:`.
# shellcheck shell=sh disable=SC2154,SC2086 # $packages is set above, one word a package
export LC_ALL=C
command -v apt-get >/dev/null || { echo "E: it has no apt-get"; exit 2; }
[ "$(id -u)" = 0 ] || { echo "E: apt-get needs root, and sdtd has no root here"; exit 2; }

# Not in /tmp, which is memory on Debian 13.
work=$(mktemp -d "${TMPDIR:-/var/tmp}/sdtd-apt.XXXXXX") && cd "$work" || exit 1
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
# Other packages hook into an update, and would take it for one of the host's own lists.
printf '#clear APT::Update::%s;\n' Pre-Invoke Post-Invoke Post-Invoke-Success >apt.conf

lists=/var/lib/apt/lists
get() {
  apt-get -qq -c apt.conf -o "Dir::State::lists=$lists" -o "Dir::Cache::pkgcache=$work/all.bin" \
    -o "Dir::Cache::srcpkgcache=$work/sources.bin" -o Debug::NoLocking=1 -o APT::Sandbox::User=root \
    -o Acquire::Retries=0 -o Acquire::http::Timeout=10 -o Acquire::https::Timeout=10 "$@"
}

# Lists can be outdated, and their mirror out of reach: the smallest file is downloaded as a proof.
can_download() {
  get install -y --no-install-recommends --print-uris $packages >files || return 1
  smallest=$(grep "^'" files | sort -n -k 3 | sed -n '1s/^[^ ]* \([^_]*\)_.*/\1/p')
  [ -z "$smallest" ] || get download "$smallest"
}

! can_download >/dev/null 2>&1 || exit 0
cp -a "$lists" "$work/lists"
lists=$work/lists
get update >/dev/null 2>&1
can_download 2>&1 || exit 1
