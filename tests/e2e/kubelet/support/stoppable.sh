# A job that works until it is stopped, and writes the entries of ledger.py. It runs as process 1.
#
#     sh stoppable.sh NAME PROGRAM STOPS PROVOCATION
#
# The first STOPS starts of NAME wait for their stop. Later ones finish at once. The test creates files that are named
# after the pod: with "provoke", the job runs PROVOCATION, and "release" lets a stopped job exit.
name=$1 program=$2 stops=$3 provocation=$4
cd /ledger || exit

note() { printf '\n%s ;' "$1 $JOB $name $POD - -" >> ledger; }
finish() { note finished; exit 0; }
is_held() {
    for start in $(seq "$stops"); do mkdir "start-$start-$name" 2> /dev/null && return; done
    false
}

case $program in
    ignores) ;;
    exits-0-at-once) trap 'echo stopping; note stopped; exit 0' TERM ;;
    *) trap 'echo stopping; is_stopped=1' TERM ;;
esac
echo starting
note started
is_held || finish
httpd -f -p 8080 &  # for the probes
server=$!
until [ "$is_stopped" ] && [ -e "release-$POD" ]; do
    [ -e "provoke-$POD" ] && rm "provoke-$POD" && eval "$provocation"
    sleep 1 & wait $!
    note working
done
[ "$program" = finishes ] && finish
note stopped
exit "${program#exits-}"
