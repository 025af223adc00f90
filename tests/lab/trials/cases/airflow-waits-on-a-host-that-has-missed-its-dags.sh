on pi1 'cp -p /etc/airflow/dags-source /root/dags-source'
printf 'from airflow.sdk import DAG\nnew = DAG("new")\n' >dags/new.py
printf 'from airflow.sdk import DAG\nimport no_such_module\n' >dags/broken.py
trap 'rm -f dags/new.py dags/broken.py; deploy' EXIT
deploy || true
eventually says "broken.py can't be imported: ModuleNotFoundError" sdtd status
eventually airflow dags/new

# The first host loses the new package and gets its earlier folder back, as if it had been off.
package=$(on pi1 'dirname "$(cat /etc/airflow/dags-source)"')
on pi1 "mv $package $package.hidden; cp -p /root/dags-source /etc/airflow/dags-source; systemctl restart airflow-scheduler airflow-processor"
eventually says 'this host has missed a deploy of the DAGs' sdtd status
sleep 45
says '"is_stale":false' airflow dags/new

# The host goes on as soon as the package is installed.
on pi1 "mv $package.hidden $package"
eventually curl -fsS 10.77.0.1:8974/health
