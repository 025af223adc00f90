# Checks whether this host could install the packages in $packages by itself. Changes nothing.
# Exit codes: 0 yes; 1 the host's mirrors don't provide them; 2 nothing can be installed here.
# The reasons are printed in apt-get's format, as lines that begin with `E:`.
# shellcheck shell=sh disable=SC2154,SC2086 # $packages is set above, one word per package
export LC_ALL=C
command -v apt-get >/dev/null || { echo "E: it has no apt-get"; exit 2; }
[ "$(id -u)" = 0 ] || { echo "E: apt-get needs root, and sdtd has no root here"; exit 2; }

# Avoid /tmp, which is a tmpfs on Debian 13.
work=$(mktemp -d "${TMPDIR:-/var/tmp}/sdtd-apt.XXXXXX") && cd "$work" || exit 1
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
# Disable other packages' update hooks, which would assume that the host's own lists had changed.
printf '#clear APT::Update::%s;\n' Pre-Invoke Post-Invoke Post-Invoke-Success >apt.conf

lists=/var/lib/apt/lists
get() {
  apt-get -qq -c apt.conf -o "Dir::State::lists=$lists" -o "Dir::Cache::pkgcache=$work/all.bin" \
    -o "Dir::Cache::srcpkgcache=$work/sources.bin" -o Debug::NoLocking=1 -o APT::Sandbox::User=root \
    -o Acquire::Retries=0 -o Acquire::http::Timeout=10 -o Acquire::https::Timeout=10 "$@"
}

# The lists may be stale or the mirror unreachable, so download the smallest file as a proof.
can_download() {
  get install -y --no-install-recommends --print-uris $packages >files || return 1
  smallest=$(grep "^'" files | sort -n -k 3 | sed -n '1s/^[^ ]* \([^_]*\)_.*/\1/p')
  if [ -n "$smallest" ]; then
    get download "$smallest"
  fi
}

if can_download >/dev/null 2>&1; then
  exit 0
fi
cp -a "$lists" "$work/lists"
lists=$work/lists
get update >/dev/null 2>&1
can_download 2>&1 || exit 1
