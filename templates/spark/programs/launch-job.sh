# shellcheck shell=sh disable=SC2034,SC2154 # java.sh sets config, data, packages, scala_version and working_folders
# Prepares the process of a job's driver or executor. java.sh sources it, in the folder that the worker has made for that process.
# SparkAgent sets the variables SPARK_JOB_*. This sets `job_class_path` and `tmp`.

# A restarted driver reuses its directory, so clear the temporary files.
tmp=$PWD/.tmp
rm -rf "$tmp" && mkdir "$tmp" || exit

case $PWD in
    */driver-*-*)
        export SDTD_DRIVER_FOLDER="$PWD" SPARK_LOCAL_DIRS="$tmp"
        mkdir -p "$working_folders/$SPARK_JOB_NAME/work" && cd "$working_folders/$SPARK_JOB_NAME/work" || exit
        code=$PWD
        ;;
    *)
        # The executor unpacks the job's folder there. The links let a task open its files by relative paths.
        code=$PWD/sdtd-job
        names=$SPARK_JOB_FILES/
        while [ -n "${names%%/*}" ]; do
            ln -s "sdtd-job/${names%%/*}" "./${names%%/*}" 2>/dev/null
            names=${names#*/}
        done
        ;;
esac

if [ -n "$SPARK_JOB_JARS" ]; then
    # A library has jars for each Scala version. Select those of the running version.
    job_class_path=$(find "$packages/$SPARK_JOB_JARS" -name '*.jar' \( -name "*_$scala_version-*" -o ! -name '*_2.1[0-9]-*' \) | sort | tr '\n' :)
fi

entry_folder=$(dirname "$SPARK_JOB_ENTRY")
export PYTHONPATH="$code/$entry_folder:$code:$PYTHONPATH" PYTHONDONTWRITEBYTECODE=1
if [ -n "$SPARK_JOB_WHEELS" ]; then
    for wheels in "$packages/$SPARK_JOB_WHEELS"-*; do :; done
    # The package is read-only, and compiling pandas at each start would take a board half a minute.
    bytecode=$data/pycache
    unset PYTHONDONTWRITEBYTECODE
    export PYTHONPATH="$PYTHONPATH:$wheels/lib" PYTHONPYCACHEPREFIX="$bytecode"
    for cached in "$bytecode$packages"/*; do
        if [ ! -e "${cached#"$bytecode"}" ]; then rm -rf "$cached"; fi
    done
    # Each executor has the job's own modules at another path.
    rm -rf "${bytecode:?}$data"
fi

export HOME="$PWD" TMPDIR="$tmp" PYSPARK_PYTHON=/usr/bin/python3
# shellcheck source=/dev/null # rendered beside it
. "$config/tools/values.sh"
eval "$SPARK_JOB_EXPORTS"
