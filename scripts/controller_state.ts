// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Everything that controllers keep in memory between reconciles, with what a restart of the server
 * does to it. The lint rule `listed-state` keeps the list complete.
 *
 * A restart may cost time or calls. State whose loss would repeat a destructive call, waive a guard
 * or change a verdict belongs in a status.
 *
 * @module
 */

const CACHE = "A cache of a pure function; it is computed again.";
const READ_AGAIN = "A cache of an answer; it is read again.";
const ONE_RECONCILE = "It ends with its reconcile, which starts again.";

/** By file under `controllers/`, and by name. */
// deno-fmt-ignore
export const CONTROLLER_STATE: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "clusters/allocation/unplanned_removals.ts": { busy: "The first reconcile of each cluster finds its removals again." },
  "config/config_hash.ts": { HASHES: CACHE, LISTED: CACHE },
  "config/config_text.ts": { HASHES: CACHE, REDACTED: CACHE },
  "fleet/alerts/scan.ts": { known: READ_AGAIN, last: READ_AGAIN },
  "fleet/git_sources/git_source_status.ts": { revisions: "The commit is fetched again." },
  "fleet/git_sources/sync_requests.ts": {
    confirmations: "The call that confirmed a plan fails, and the plan waits for a new confirmation.",
    running: "The running sync ends, and starts again.",
    checkedMs: "The time of a sync without changes is unknown until the next sync.",
  },
  "fleet/git_sources/upgrades.ts": { "#members": ONE_RECONCILE },
  "fleet/notifications/planner.ts": {
    "#problems": "The delay before an alert or its end starts again. What was sent is stored.",
    "#dueSinceMs": "Alerts that wait to be sent together wait again.",
  },
  "fleet/notifications/target_status.ts": {
    memory: "Each target gets a new planner. A message that was delivered and is still in its outbox is sent again.",
    "[observedMs, resyncedMs]": "No alert ends until the machines have been observed again.",
  },
  "fleet/staged_upgrades/check_runs.ts": { runs: "The health checks run again, and the next step waits for them." },
  "fleet/staged_upgrades/plan.ts": { known: CACHE },
  "fleet/staged_upgrades/staged_upgrade.ts": {
    observed: "A staged upgrade waits until its clusters have been observed again.",
    generatedMs: "The generated configurations are compared with the patches again.",
  },
  "kubernetes/cluster_survey.ts": { toolsReadMs: "The Deployments are listed again at once." },
  "kubernetes/manifests/group_pass.ts": { room: ONE_RECONCILE },
  "kubernetes/rollout_taint.ts": {
    lastPassMs: "The next pass starts at once.",
    lastNode: "The next pass starts at the first Node.",
  },
  "kubernetes/upgrade/members.ts": { DISABLED: CACHE },
  "machines/inventory/present_status.ts": { KNOWN: CACHE },
  "rollout/disruption/machine_disruption.ts": {
    reboots: "A control plane that was told to reboot counts as down only by its stored slots and by etcd's answer.",
  },
  "rollout/drain/pod_budgets.ts": { BY_NAMESPACE: CACHE },
  "rollout/drain/stored_workloads.ts": { BY_BYTES: CACHE },
  "rollout/gate/preflight.ts": {
    failing: "A fault must last for its whole time again before a change tolerates it.",
    series: "The stabilization period starts again.",
  },
  "rollout/observer/alarms.ts": {
    raised: "Every changed machine is observed at the start.",
    listener: "The controller listens again when it starts.",
  },
  "rollout/observer/machine_observation.ts": {
    memories: "The stabilization period and the counts of crashes start again, and a stored failure stands. After its rollout, a machine is polled only if the RolloutWatch has it.",
  },
  "rollout/observer/other_nodes.ts": { UNREADY_NODES: CACHE },
  "rollout/scheduler.ts": { assigned: "The slot was stored, or no operation has seen it." },
  "rollout/scheduling/cluster_disruptions.ts": { failures: "The failed health check runs again at once." },
  "rollout/scheduling/reboot_free.ts": { REBOOTS: CACHE },
  "rollout/scheduling/wave_change.ts": { KNOWN: CACHE },
  "safety/config_risk/claimed_addresses.ts": { VIRTUAL_IPS: CACHE },
  "safety/config_risk/machine_facts.ts": { APPLIED: CACHE, LAST_RISKS: CACHE },
  "safety/config_risk/summary.ts": { BY_DATA: CACHE },
  "safety/config_risk/unique_values.ts": { BY_DATA: CACHE },
  "safety/etcd/defragmentation.ts": { blocked: "The first reconcile marks the member again, from the stored step." },
  "safety/etcd/mutex.ts": {
    LOCKS: "The holder ends with the process, and its quorum check runs again.",
    ABSENCES: "A control plane counts as unavailable only by its stored slots and by etcd's answer.",
  },
  "safety/evidence/shared_checks.ts": {
    ENTRIES: "The checks run again. How long a query has failed is unknown, so its failure counts as new.",
  },
  "safety/evidence/shared_placement.ts": { READINGS: READ_AGAIN },
  "safety/independence/boot_facts.ts": { BY_HASH: CACHE, BY_SPEC: CACHE },
  "safety/independence/cluster_clock_status.ts": { byCluster: "The machines' clocks are probed again." },
  "safety/probes/deferred.ts": { KNOWN: CACHE, parsed: CACHE },
  "safety/probes/runner.ts": { timersOf: "The timeouts of a run start again. Its results are stored." },
  "safety/problems/machine_problems.ts": {
    histories: "The count of restarts and lost tunnels starts again, and its report ends.",
    pressureByStatus: CACHE,
  },
  "safety/risk/cni.ts": { PARSED: CACHE },
  "safety/risk/pruning.ts": { parsed: CACHE },
  "safety/risk/schematic_texts.ts": { cache: READ_AGAIN },
  "shared/kubernetes_target.ts": { TRUST: CACHE },
  "shared/talos_target.ts": { CREDENTIALS: CACHE },
};
