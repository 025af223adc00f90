# shellcheck shell=sh
# The beginning of the script of `sdtd shell`; see shell_script.rs.
unset SDTD_DATA SDTD_READ_ONLY
rm -f "$SDTD_SHELL/home/.session"

# Replaces the environment that the session inherited from root, and enters a private home.
enter_home() { # PROMPT
    export HOME="$SDTD_SHELL/home" LANG=C.UTF-8
    USER=$(id -un)
    SHELL=$(command -v bash || echo /bin/sh)
    export USER SHELL LOGNAME="$USER" TMPDIR="$HOME/.tmp" PATH="$HOME/.bin:/usr/local/bin:/usr/bin:/bin"
    unset LC_ALL MAIL SSH_AUTH_SOCK SUDO_COMMAND SUDO_GID SUDO_HOME SUDO_UID SUDO_USER XDG_RUNTIME_DIR
    cd "$HOME" && mkdir .bin .tmp || exit
    umask 027
    # Keep no history: an app has another home directory, where the file would count as its data.
    write_file .bashrc "PS1='$1:\\W\\$ '; HISTFILE="
    write_file .bin/sdtd-shell "#!/bin/sh
if [ $SHELL = /bin/sh ]; then exec sh \"\$@\"; fi
exec $SHELL --rcfile $HOME/.bashrc \"\$@\""
}

write_file() { # PATH TEXT
    (
        umask 077
        mkdir -p "$(dirname "$HOME/$1")" && printf '%s\n' "$2" >"$HOME/$1" || exit
        case $2 in '#!'*) chmod +x "$HOME/$1" ;; esac
    ) || exit
}

add_tool() { # NAME WORD…
    tool_name=$1 tool_command=''
    shift
    for tool_word; do
        tool_command="$tool_command '$(printf %s "$tool_word" | sed "s/'/'\\\\''/g")'"
    done
    write_file ".bin/$tool_name" "#!/bin/sh
exec$tool_command \"\$@\""
}

run_command() { # WORD…
    case $1 in
        -*) echo "sdtd shell: this shell has no client that takes \`$1\`; name the command before its options" >&2; exit 2 ;;
    esac
    case $(command -v -- "$1") in
        */*) exec "$@" ;;
        '') echo "sdtd shell: there is no command \`$1\` on this host" >&2; exit 127 ;;
        *) "$@" ;; # built into the shell
    esac
}
