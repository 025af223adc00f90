#!/bin/sh
# Installs sdtd from the files of a release. `sh install.sh --help` says more.
set -eu

# scripts/release writes the address of a published release here.
source=

usage() {
  cat <<'END'
Usage: sh install.sh [--from URL_OR_FOLDER] [--prefix FOLDER]

Picks the archive for this machine, checks its sum, and installs sdtd with its man pages and
completions. An earlier sdtd is replaced. Clusters and their data are not touched.

  --from     where SHA256SUMS and the archives are; by default beside this script
  --prefix   gets bin/ and share/; ~/.local by default, and /usr/local for root
END
}

die() {
  printf 'install.sh: %s\n' "$*" >&2
  exit 1
}

refuse_argument() { # CAUSE
  printf 'install.sh: %s\n\n' "$1" >&2
  usage >&2
  exit 2
}

has() { command -v "$1" >/dev/null 2>&1; }

# Prints the platform suffix of the archive's name.
detect_platform() {
  # A 32-bit Raspberry Pi OS often has a 64-bit kernel.
  case "$(uname -s) $(uname -m) $(getconf LONG_BIT 2>/dev/null || echo 64)" in
    "Linux x86_64 "*) echo x86_64 ;;
    "Linux aarch64 64") echo aarch64 ;;
    "Linux aarch64 32" | "Linux armv7l "* | "Linux armv8l "*) echo armhf ;;
    "Darwin arm64 "*) echo macos-aarch64 ;;
    *) die "there is no sdtd for $(uname -s) on $(uname -m). Run it on another machine; on Windows, in WSL" ;;
  esac
}

fetch() { # NAME
  case $source in
    http://* | https://*)
      if has curl; then
        curl --fail --silent --show-error --location --output "$work/$1" "$source/$1"
      elif has wget; then
        wget --quiet --output-document "$work/$1" "$source/$1"
      else
        die "this machine has neither curl nor wget: install one of them"
      fi
      ;;
    *) cp "$source/$1" "$work/$1" ;;
  esac || die "can't get $source/$1; --from names the place of the release's files"
}

compute_checksum() { # FILE
  if has sha256sum; then sha256sum <"$1"; else shasum -a 256 <"$1"; fi | cut -d ' ' -f 1
}

main() {
  if [ "$(id -u)" = 0 ]; then prefix=/usr/local; else prefix=$HOME/.local; fi
  if [ -f "$0" ] && [ -f "$(dirname "$0")/SHA256SUMS" ] || [ -z "$source" ]; then
    source=$(dirname "$0")
  fi
  while [ $# != 0 ]; do
    case $1:$# in
      -h:* | --help:*) usage; exit 0 ;;
      --from:1 | --prefix:1) refuse_argument "$1 needs a value" ;;
      --from:*) source=$2; shift ;;
      --prefix:*) prefix=$2; shift ;;
      --from=*) source=${1#*=} ;;
      --prefix=*) prefix=${1#*=} ;;
      *) refuse_argument "there is no option $1" ;;
    esac
    shift
  done
  # The advice for PATH must hold in any folder. Shells do not expand the ~ of --prefix=~/tools.
  case $prefix in
    '') refuse_argument "--prefix needs a value" ;;
    /*) ;;
    \~ | \~/*) prefix=$HOME${prefix#?} ;;
    *) prefix=$PWD/$prefix ;;
  esac
  source=${source%/} prefix=${prefix%/}
  [ ! -d "$prefix/bin/sdtd" ] || die "$prefix/bin/sdtd is a folder; rename it, or name another place with --prefix"

  platform=$(detect_platform)
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  trap 'exit 130' INT TERM HUP

  fetch SHA256SUMS
  line=$(tr -d '\r' <"$work/SHA256SUMS" | grep -E "^[0-9a-f]{64}  sdtd-[0-9.]+-$platform\.tar\.gz$") ||
    die "$source has no archive for $platform"
  archive=${line##* }
  fetch "$archive"
  [ "$(compute_checksum "$work/$archive")" = "${line%% *}" ] ||
    die "$archive does not have the sum that SHA256SUMS names, so nothing was installed. Get both again"
  tar -C "$work" -xzf "$work/$archive"
  folder=$work/${archive%.tar.gz}

  # The earlier program stays until the new one has run on this machine.
  new=$prefix/bin/.sdtd.new
  { mkdir -p "$prefix/bin" && cp "$folder/bin/sdtd" "$new"; } ||
    die "can't write to $prefix; name another folder with --prefix, or use sudo"
  version=$("$new" --version) || { rm "$new"; die "the program in $archive does not run here"; }
  cp -R "$folder/share" "$prefix/" ||
    { rm "$new"; die "can't write to $prefix/share; name another folder with --prefix, or use sudo"; }
  mv "$new" "$prefix/bin/sdtd"

  echo "$version is installed in $prefix/bin."
  case :$PATH: in
    *:"$prefix/bin":*) ;;
    *) echo "That folder is not on your PATH yet. Add it: export PATH=\"$prefix/bin:\$PATH\"" ;;
  esac
  has ssh || echo "sdtd needs ssh. 'sdtd check' names the command that installs it."
}

# This call comes last, so that a truncated download of this script runs nothing.
main "$@"
