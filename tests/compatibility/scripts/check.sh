# SPDX-License-Identifier: AGPL-3.0-or-later
# Commands from the manual of 0.7.0. CONFIG is the text of a healthy cluster's talosconfig.

printf %s "$CONFIG" >talosconfig
cat >good.yaml <<'END'
machine: {sysctls: {vm.max_map_count: "262144"}}
END
cat >bad.yaml <<'END'
{apiVersion: v1alpha1, kind: KubeletConfig, config: {maxPods: many}}
END
check() { batuta check --talosconfig talosconfig "$@"; }

# The cluster, and changes to it.
check -o json || exit
check --patch good.yaml -o json
check --patch-worker bad.yaml -o json
check --kubernetes 1.37.0 -o json

# Refusals.
check --no-such-flag
check --patch absent.yaml
batuta check --talosconfig absent
