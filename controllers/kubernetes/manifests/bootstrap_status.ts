// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists, after an upgrade, the bootstrap manifests that differ from the cluster. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Clock } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type Found, one, outside, quiet, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import type { ManifestApi } from "../../../adapters/kubernetes/manifests/manifest_api.ts";
import { formatObjectName } from "../../../lib/lang/yaml/manifests.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { KubernetesUpgradeManifestStatus } from "../../../resources/kubernetes/manifests.ts";
import { ANNOTATION_OUT_OF_SYNC, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";
import type { KubernetesCalls } from "../../../talos/kubernetes_calls.ts";
import { BOOTSTRAP_DRY_RUN, BOOTSTRAP_INPUTS, readBootstrapManifests } from "./bootstrap.ts";
import { ADDON_INPUTS, findAddons } from "./disabled_addons.ts";

interface Ports {
  readonly clock: Clock;
  readonly kubernetes: Pick<KubernetesApi, "list">;
  readonly manifests: ManifestApi;
  readonly kubernetesCalls: KubernetesCalls;
}

/**
 * The interval that detects changes by other tools. A sync by this server triggers a comparison at
 * once.
 */
const COMPARE_EVERY_MS = 30 * 60_000;
const AFTER_FAILURE_MS = 60_000;
const REQUEUE_MS = 5_000;
/** The number of differing objects that a status names. */
const MAX_NAMED = 10;
const IN_SYNC = { outOfSync: 0, objects: "", lastFatalError: "" };

export function bootstrapManifestStatusController(ports: Ports): Controller {
  return defineController({
    name: "kubernetes.UpgradeManifestStatusController",
    primary: KubernetesRollout,
    inputs: {
      ...BOOTSTRAP_INPUTS,
      ...ADDON_INPUTS,
      current: quiet(one(KubernetesUpgradeManifestStatus)),
      nowMs: outside(() => ports.clock.nowMs()),
    },
    output: KubernetesUpgradeManifestStatus,
    keepsPrimary: false,
    gather: async ({ metadata: { id }, spec }, reader, { inputs: { current, nowMs }, signal }) => {
      const last = lastComparison(current);
      const own = await findAddons(id, current?.spec.addons ?? [], reader, { ...ports, signal });
      if (spec.knownVersions.length === 0 || spec.activity !== "") {
        return { own, comparison: { ...IN_SYNC, atMs: 0, version: "" } };
      }
      const isDue = ports.manifests.changedMs(id) >= last.atMs || last.version !== spec.version ||
        nowMs - last.atMs > (last.lastFatalError ? AFTER_FAILURE_MS : COMPARE_EVERY_MS);
      const found = isDue && await compare(id, reader, ports, signal);
      return { own, comparison: found ? { ...found, atMs: nowMs, version: spec.version } : last };
    },
    plan: (
      { metadata: { id }, spec },
      { current, own, comparison: { atMs, version, objects, outOfSync, lastFatalError } },
    ): Plan<typeof KubernetesUpgradeManifestStatus> => {
      const waiting = lastFatalError !== ""
        ? KubernetesReason.BootstrapManifestsUnknown(lastFatalError)
        : outOfSync > 0 && KubernetesReason.BootstrapManifestsOutOfSync(outOfSync, objects);
      const isSynced = spec.knownVersions.length === 0 || atMs > 0 && !waiting ||
        current?.spec.syncedVersion === spec.version;
      const reason = waiting ||
        own.disabledAddons.length > 0 &&
          KubernetesReason.DisabledAddonsRunning(own.disabledAddons.join(", "));
      return {
        kind: "write",
        labels: { [LABEL_CLUSTER]: id },
        annotations: objects === "" ? {} : { [ANNOTATION_OUT_OF_SYNC]: objects },
        spec: {
          ...own,
          outOfSync,
          lastFatalError,
          comparedAt: atMs === 0 ? undefined : timestampFromMs(atMs),
          comparedVersion: version,
          syncedVersion: isSynced ? spec.version : "",
        },
        ...(reason ? { waiting: reason, retryAfterMs: REQUEUE_MS } : {}),
      };
    },
  });
}

function lastComparison(status: Found<typeof KubernetesUpgradeManifestStatus>) {
  const { outOfSync = 0, lastFatalError = "", comparedAt, comparedVersion = "" } = status?.spec ??
    {};
  return {
    outOfSync,
    lastFatalError,
    objects: status?.metadata.annotations[ANNOTATION_OUT_OF_SYNC] ?? "",
    atMs: instantMs(comparedAt),
    version: comparedVersion,
  };
}

async function compare(
  cluster: string,
  reader: ReaderOf<typeof BOOTSTRAP_INPUTS>,
  { manifests, kubernetesCalls }: Ports,
  signal: AbortSignal,
) {
  try {
    const { target, wanted } = await readBootstrapManifests(
      cluster,
      reader,
      kubernetesCalls,
      signal,
    );
    const outcomes = await Array.fromAsync(
      manifests.sync(target, wanted, BOOTSTRAP_DRY_RUN, signal),
    );
    const names = outcomes.filter(({ change }) => change !== "none")
      .map(({ ref }) => formatObjectName(ref));
    const objects = listedNames(names, MAX_NAMED);
    return { outOfSync: names.length, objects, lastFatalError: "" };
  } catch (error) {
    return { ...IN_SYNC, lastFatalError: formatError(error) };
  }
}
