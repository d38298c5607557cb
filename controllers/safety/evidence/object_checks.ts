// SPDX-License-Identifier: AGPL-3.0-or-later

/** Evaluates a health check on Kubernetes objects: a preset or a CEL condition. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { listedNames, oneLine } from "../../../lib/base/words.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { asText, asTree, readLabels, type Tree } from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import {
  type ObjectCheck,
  pathOfCheck,
  type PresetName,
} from "../../../resources/cluster/health_check_presets.ts";
import { CLOUDNATIVE_PG } from "../presets/cloudnative_pg.ts";
import { judgeByCondition } from "../presets/condition.ts";
import type { Evidence, Judge, Preset } from "../presets/evidence.ts";
import { LONGHORN } from "../presets/longhorn.ts";
import { ROOK_CEPH } from "../presets/rook_ceph.ts";

const MAX_FAILURE_LENGTH = 300;

const PRESETS: Readonly<Record<PresetName, Preset>> = {
  "rook-ceph": ROOK_CEPH,
  "longhorn": LONGHORN,
  "cloudnative-pg": CLOUDNATIVE_PG,
};

/** Lists the objects at each path only once. */
export function listOnce(
  kubernetes: Pick<KubernetesApi, "list">,
  target: KubernetesTarget,
  signal: AbortSignal,
): Evidence["list"] {
  const lists = new Map<string, Promise<readonly Tree[]>>();
  return (path) => {
    const list = lists.get(path) ?? kubernetes.list(target, path, { signal }).catch((cause) => {
      if (codeOf(cause) !== "notFound") throw cause;
      throw new CodedError(
        "notFound",
        `the cluster has no resource ${
          path.split("/").at(-1)
        } at ${path}: install its operator, or remove the check`,
      );
    });
    lists.set(path, list);
    return list;
  };
}

/** Returns why the check fails, or `undefined` if it passes. `wiped` names the nodes of a wipe. */
export async function evaluateObjects(
  check: ObjectCheck,
  evidence: Evidence,
  wiped?: readonly string[],
): Promise<string | undefined> {
  const queries = check.selector === undefined ? [] : [parseSelector(check.selector)];
  const selected = (await evidence.list(pathOfCheck(check))).filter((object) =>
    labelsMatch(queries, readLabels(object))
  );
  if (selected.length === 0) {
    // If the operator has other objects, the namespace or the selector may be mistyped.
    const isUnused = check.preset !== undefined &&
      (await evidence.list(pathOfCheck({ ...check, namespace: undefined }))).length === 0;
    return isUnused ? undefined : `no object of ${check.resource} matches`;
  }
  const judge = await judgeOf(check, evidence, wiped);
  const failures: string[] = [];
  for (const object of selected) {
    const values = await judge(object);
    if (values === undefined) continue;
    const { namespace, name } = asTree(object.metadata);
    const id = [namespace, name].map(asText).filter(Boolean).join("/");
    failures.push(values === "" ? id : `${id} (${oneLine(values).slice(0, MAX_FAILURE_LENGTH)})`);
  }
  if (failures.length === 0) return undefined;
  const objects = `${check.resource} ${listedNames(failures)}`;
  if (check.preset !== undefined) return objects;
  const advice = wiped && !check.wipeCondition
    ? "; if it cannot hold without this node, give the check a wipeCondition"
    : "";
  return `the condition does not hold for ${objects}${advice}`;
}

function judgeOf(
  { preset, condition = "false", wipeCondition }: ObjectCheck,
  evidence: Evidence,
  wiped?: readonly string[],
): Judge | Promise<Judge> {
  if (wiped && wipeCondition) return judgeByCondition(wipeCondition, evidence, wiped);
  if (preset === undefined) return judgeByCondition(condition, evidence);
  return wiped ? PRESETS[preset].survives(evidence, wiped) : PRESETS[preset].isRedundant(evidence);
}
