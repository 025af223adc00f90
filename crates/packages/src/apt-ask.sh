# Prints this host's release and apt state, so that apt-get on another machine can fetch for it.
# shellcheck shell=sh
command -v apt-get >/dev/null && command -v dpkg >/dev/null || exit 1
# shellcheck disable=SC1091 # the file exists only on the host
. /etc/os-release
echo "@system $(dpkg --print-architecture) $ID ${VERSION_CODENAME:--}"
cd / || exit 1
set --
for file in var/lib/dpkg/status etc/apt/sources.list etc/apt/sources.list.d etc/apt/preferences \
  etc/apt/preferences.d etc/apt/trusted.gpg etc/apt/trusted.gpg.d etc/apt/keyrings usr/share/keyrings; do
  if [ -e "$file" ]; then
    set -- "$@" "$file"
  fi
done
tar -chz "$@" 2>/dev/null | base64
