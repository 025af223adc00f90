# shellcheck shell=bash
# Functions that install missing tools, sourced by ./quickstart, ./test and scripts/*. None of them prompts.

say() { printf '%s\n' "$*"; }
die() { printf '%s: %s\n' "$(basename "$0")" "$*" >&2; exit 1; }
has() { command -v "$1" >/dev/null 2>&1; }
is_root() { [[ $(id -u) == 0 ]]; }

# Each word of a list is TOOL:PACKAGE. Prints the packages whose tool is missing, without duplicates.
missing() { # TOOL:PACKAGE…
  local pair
  for pair; do
    has "${pair%%:*}" || echo "${pair#*:}"
  done | sort -u
}

# Installs packages with apt-get, as root or by a sudo that asks no password.
install_packages() { # PACKAGE…
  (($#)) || return 0
  local sudo=()
  has apt-get || die "these are missing, and there is no apt-get here to install them: $*"
  if ! is_root; then
    sudo -n true 2>/dev/null || die "these packages are missing: $*
  this needs root, or a sudo that asks no password. Run this, then the same command again:
    sudo apt-get update && sudo apt-get install -y --no-install-recommends $*"
    sudo=(sudo -n)
  fi
  say "installing with apt-get: $*"
  local get=("${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq -y
    -o Dpkg::Use-Pty=0 -o DPkg::Lock::Timeout=300)
  local log
  log=$(mktemp)
  # Try the existing package lists first, and run `apt-get update` only if that fails.
  if ! "${get[@]}" install --no-install-recommends "$@" >"$log" 2>&1 </dev/null; then
    if ! { "${get[@]}" update && "${get[@]}" install --no-install-recommends "$@"; } >"$log" 2>&1 </dev/null; then
      tail -n 20 "$log" >&2
      rm -f "$log"
      return 1
    fi
  fi
  rm -f "$log"
}

need_programs() { # TOOL:PACKAGE…
  local packages
  mapfile -t packages < <(missing "$@")
  install_packages "${packages[@]}" || die "apt-get could not install: ${packages[*]}"
}

# Prints the version of Java that sdtd gives to hosts with this machine's release (templates/java/service.yaml).
java_of_this_release() {
  if grep -Eqsx 'VERSION_CODENAME=(bullseye|bookworm)' /etc/os-release; then echo 17; else echo 21; fi
}

# Without a JDK of that version, sdtd downloads a Java runtime.
has_jdk() { # MAJOR
  local home tool
  tool=$(command -v javac || true)
  for home in "${JAVA_HOME:-}" "${tool:+$(readlink -f "$tool" | sed 's|/bin/javac$||')}" /usr/lib/jvm/*; do
    [[ -n $home && -x $home/bin/jlink ]] || continue
    grep -q "^JAVA_VERSION=\"$1[.\"]" "$home/release" 2>/dev/null && return 0
  done
  return 1
}

# Installs the build tools, except those for librdkafka.
need_build_tools() {
  if ! has cargo && [[ -x $HOME/.cargo/bin/cargo ]]; then
    PATH=$HOME/.cargo/bin:$PATH
  fi
  has cargo || die "no cargo in PATH or ~/.cargo/bin; Rust is installed as https://rustup.rs says"
  local packages java
  mapfile -t packages < <(missing cc:gcc cc:libc6-dev mvn:maven ssh:openssh-client)
  java=$(java_of_this_release)
  has_jdk "$java" || packages+=("openjdk-$java-jdk-headless")
  ((${#packages[@]})) || return 0
  install_packages "${packages[@]}" || die "apt-get could not install: ${packages[*]}"
}

need_librdkafka_build_tools() {
  need_programs c++:g++ make:make pkg-config:pkg-config
  # For librdkafka's TLS support.
  pkg-config --exists openssl || install_packages libssl-dev || die "apt-get could not install: libssl-dev"
}

PYTHON_TOOLS=$PWD/target/python/venv/bin

# Installs the tools and libraries of templates/pyproject.toml into $PYTHON_TOOLS.
need_python_tools() {
  local venv=${PYTHON_TOOLS%/bin}
  cmp -s templates/pyproject.toml "$venv/pyproject.toml" && return
  python3 -c 'import ensurepip' 2>/dev/null || install_packages python3-venv || die "apt-get could not install: python3-venv"
  # Dependency groups need pip 25.1.
  {
    python3 -m venv --clear "$venv" && "$PYTHON_TOOLS/pip" install --quiet 'pip>=25.1' &&
      "$PYTHON_TOOLS/pip" install --quiet --group templates/pyproject.toml:dev
  } || die "pip could not install the tools of templates/pyproject.toml"
  cp templates/pyproject.toml "$venv"
}
