# Fetches a package of a host's distribution, and the dependencies that the host lacks, with this
# machine's apt-get in a separate directory. This machine's own packages are not read or changed.
#   Arguments: apt-get folder packages architecture theirs find|download. Prints the file names.
# A non-empty `theirs` selects the host's sources and keys instead of this machine's.
# shellcheck shell=sh disable=SC2086 # one word per package
set -eu
apt=$1 root=$2 packages=$3 arch=$4 theirs=$5 action=$6
command -v "$apt" >/dev/null || { echo "E: \`apt-get\` is not installed here" >&2; exit 127; }
mkdir -p "$root/lists/partial" "$root/archives/partial" "$root/none/partial"

get() {
  "$apt" -q ${theirs:+-o "Dir::Etc=$root/etc/apt"} \
    -o "Dir::State=$root" -o "Dir::State::lists=$root/lists" -o "Dir::State::status=$root/var/lib/dpkg/status" \
    -o "Dir::Cache=$root" -o "Dir::Cache::archives=$root/archives" \
    -o "APT::Architecture=$arch" -o "APT::Architectures=$arch" -o APT::Sandbox::User= \
    -o Acquire::Languages=none -o Acquire::Retries=1 -o Acquire::http::Timeout=20 -o Acquire::https::Timeout=20 \
    -o APT::Update::Error-Mode=any "$@"
}

get update >&2
if [ "$action" != find ]; then
  get install -y --no-install-recommends --download-only $packages >&2
fi
# The archive cache is shared with other hosts, so list this host's files against an empty cache.
get -q -o "Dir::Cache::archives=$root/none" install -y --no-install-recommends --print-uris $packages |
  sed -n "s/^'[^']*' \([^ /]*\.deb\) .*/\1/p"
