# SPDX-License-Identifier: AGPL-3.0-or-later
# Commands from the manual of 0.7.0. CP, WORKER and SPARE are the UUIDs of three free machines.

cat >labels.yaml <<'END'
machine: {nodeLabels: {example.org/tier: general}}
END
cat >bad.yaml <<'END'
machine: {kubelet: {extraArgs: {log-flush-frequency: no-such-value}}}
END
cat >invalid.yaml <<'END'
machine: {noSuchField: true}
END
cat >risky.yaml <<'END'
cluster: {network: {podSubnets: [10.200.0.0/16]}}
END
cat >sysctls.yaml <<'END'
metadata:
  type: ConfigPatches.omni.sidero.dev
  id: 500-prod-sysctls
  labels: {omni.sidero.dev/cluster: prod}
spec:
  data: |
    machine: {sysctls: {vm.max_map_count: "262144"}}
END

# Create a cluster, and read it.
batuta ctl cluster list -o json
batuta ctl cluster create prod --control-planes "$CP" --workers "$WORKER" --timeout 5m || exit
batuta ctl cluster set prod --control-plane-watch 0s
batuta ctl cluster label prod env=production
batuta ctl cluster status prod --wait --timeout 5m -o jsonpath='{.rolledOut}'
batuta ctl cluster status prod -o json
batuta ctl cluster list -l env=production -o json
batuta ctl cluster show prod -o json
batuta ctl machine list -o json
batuta ctl machine show "$WORKER" -o json
batuta ctl machine config "$WORKER"
batuta ctl machine diff "$WORKER" -o json
batuta ctl get clusters -o json
batuta ctl get clusterstatuses prod -o json
batuta ctl get machinesets -o json
batuta ctl explain prod -o json
batuta ctl explain machine "$WORKER" -o json
batuta ctl doctor -o json
batuta ctl backup create prod
batuta ctl backup list prod -o json

# Plans.
batuta ctl diff -f sysctls.yaml -o json
batuta ctl apply -f sysctls.yaml --dry-run -o json
batuta ctl cluster scale prod --workers 2 --dry-run
batuta ctl cluster scale prod --remove "$WORKER" --dry-run
batuta ctl cluster upgrade prod --talos 1.12.12 --dry-run
batuta ctl machine drain "$WORKER" --dry-run
batuta ctl cluster readopt prod --dry-run
batuta ctl cluster set prod --hooks default --drain-timeout 10m --dry-run
batuta ctl rollout undo prod/talos

# Refusals.
batuta ctl cluster status nowhere -o json
batuta ctl rollout pause nowhere
batuta ctl rollout resume nowhere
batuta ctl cluster lock nowhere
batuta ctl rollout undo nowhere
batuta ctl get clusters nowhere -o json
batuta ctl explain nowhere
batuta ctl cluster list --no-such-flag
batuta ctl cluster scale prod --workers 9
batuta ctl cluster upgrade prod --talos 9.9.9
batuta ctl cluster delete prod --yes
batuta ctl machine wipe "$WORKER"
batuta ctl patch create invalid --cluster prod -f invalid.yaml
batuta ctl patch create absent --cluster prod -f absent.yaml
batuta ctl patch create risky --cluster prod -f risky.yaml --dry-run
batuta ctl patch create risky --cluster prod -f risky.yaml --yes
batuta ctl patch delete absent --cluster prod
batuta ctl rollout resume prod/absent
batuta ctl rollout undo change/9999
batuta ctl rollout approve prod-0000000000
batuta ctl risk list prod -o json

# Locks and maintenance windows. Scripts repeat commands, so some come twice.
batuta ctl cluster lock prod
batuta ctl cluster lock prod
batuta ctl get clusters prod -o json
batuta ctl cluster upgrade prod --talos 1.12.12 --no-wait
batuta ctl cluster unlock prod
batuta ctl cluster unlock prod
batuta ctl rollout skip "$WORKER"
batuta ctl get machinesetnodes "$WORKER" -o json
batuta ctl rollout resume "$WORKER"
batuta ctl cluster window create prod --cron "0 2 * * sat" --for 4h --time-zone Europe/Berlin -o json
batuta ctl cluster window create prod --cron "every night" --for 4h
batuta ctl patch create urgent --cluster prod --set workers -f labels.yaml --now --dry-run
batuta ctl cluster window open prod --for 1h -o json
batuta ctl cluster window delete prod --all -o json

# A pause of everything.
batuta ctl rollout pause --all --reason outage
batuta ctl cluster list -o json
batuta ctl rollout resume --all --dry-run
batuta ctl rollout resume --all

# A pause holds a patch.
batuta ctl rollout pause prod --for 48h --reason "End of the quarter"
batuta ctl cluster show prod -o json
batuta ctl rollout pause prod
batuta ctl patch create labels --cluster prod --set workers -f labels.yaml --wait --timeout 5m
batuta ctl rollout status prod --no-wait -o json
batuta ctl rollout resume prod --wait --timeout 5m
batuta ctl rollout resume prod
batuta ctl patch list --cluster prod -o json
batuta ctl patch show labels --cluster prod -o json

# A bad patch is rolled back, retried and reverted.
batuta ctl patch create kubelet --cluster prod --set workers -f bad.yaml --wait --timeout 5m
batuta ctl cluster status prod --wait --timeout 5m
batuta ctl rollout status prod -o json
batuta ctl patch list --cluster prod -o json
batuta ctl explain prod -o json
batuta ctl rollout resume prod/kubelet --wait --timeout 5m
batuta ctl rollout undo prod/kubelet --dry-run
batuta ctl rollout undo prod/kubelet --wait --timeout 5m || exit
batuta ctl patch delete labels --cluster prod --wait --timeout 5m
batuta ctl patch list -o json
batuta ctl history configpatch -o json
batuta ctl events --cluster prod --kind rollout,rollback -o json

# An upgrade is undone before it changes a machine.
batuta ctl rollout pause prod
batuta ctl cluster upgrade prod --talos 1.12.12 --no-wait
# The previous release cannot undo a rollout before it lists it.
until ./batuta ctl rollout undo prod/talos --dry-run >/dev/null 2>&1; do sleep 1; done
batuta ctl rollout undo prod/talos
batuta ctl get clusters prod -o json
