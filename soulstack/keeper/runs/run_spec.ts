// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The stored specification of a run: commit, input, hosts and start time. It is fixed when the run
 * starts, so that every Keeper instance replays the run identically.
 *
 * @module
 */

import type { JsonObject } from "@bufbuild/protobuf";
import { suggest } from "../../destiny/finding.ts";
import { membersOf, type RunSpec } from "../../destiny/plan/plan.ts";
import { parseTags } from "../../destiny/plan/tags.ts";
import { findSecretPaths } from "../../destiny/redaction.ts";
import type { Secrets } from "../../destiny/secrets.ts";
import type { ServiceDefinition } from "../../destiny/source/definition.ts";
import type { Scenario } from "../../destiny/source/scenario.ts";
import type { Unit } from "../../destiny/source/task.ts";
import { fromJson, mapOf } from "../../destiny/value.ts";
import { destinyOf, type Errand } from "../errands/errand.ts";
import type { MemberRow, Selection } from "../store/runs.ts";
import { problem } from "../problem.ts";
import type { Catalogue, Pin } from "../sources/catalogue.ts";
import type { Incarnation } from "../store/incarnations.ts";
import { entriesOf, type JournalRow } from "../store/journal.ts";
import { batchesOf } from "./batches.ts";

export interface StoredRunSpec {
  readonly pin: Pin;
  /** Absent for a push, in which case `pin` refers to a destiny. */
  readonly operation?: Pick<Incarnation, "name" | "spec" | "state" | "hidden"> & {
    readonly scenario: string;
    readonly references?: Incarnation["references"];
    readonly secretPaths?: Incarnation["secretPaths"];
  };
  /** Set for an errand, which has no sources and therefore an empty `pin`. */
  readonly errand?: Errand;
  readonly selection?: Selection;
  /** The SIDs of the `hosts` that get no tasks. */
  readonly omitted?: readonly string[];
  /** Those of `omitted` whose agent was offline at the start. */
  readonly offline?: readonly string[];
  /** The journal at the start. Absent in a run that 0.3.0 or earlier has stored. */
  readonly pending?: readonly JournalRow[];
  /** Absent in a run that 0.6.0 or earlier has stored, which keeps the defaults of that release. */
  readonly stopsAtFailures?: true;
  /** The journal entries that the operator closes. */
  readonly closes?: readonly string[] | undefined;
  readonly input: JsonObject;
  readonly hosts: MemberRow[];
  readonly isDry: boolean;
  readonly nowMs: number;
}

export interface LoadedRunSpec {
  readonly unit: Unit;
  readonly orderWith: (secrets: Secrets) => RunSpec;
}

export function getScenario(
  { name: service, scenarios }: ServiceDefinition,
  name: string,
): Scenario {
  const scenario = scenarios.get(name);
  if (scenario !== undefined) return scenario;
  throw problem(
    "validation-failed",
    `Service "${service}" has no scenario "${name}": ${suggest(name, scenarios.keys())}`,
  );
}

export async function loadRunSpec(
  catalogue: Pick<Catalogue, "service" | "destiny">,
  order: StoredRunSpec,
): Promise<LoadedRunSpec> {
  const { pin, operation, errand, selection, omitted = [], input, hosts, isDry, nowMs } = order;
  const valueOf = (json: JsonObject) => mapOf(fromJson(json));
  const tags = parseTags(selection?.tags, selection?.skip_tags);
  const hasEarlierRules = !order.stopsAtFailures;
  const limit = !operation && (hasEarlierRules || isDry) ? Infinity : 1;
  const batches = batchesOf(selection ?? {}, hosts.length - omitted.length, limit);
  const what = errand
    ? destinyOf(errand)
    : operation === undefined
    ? await catalogue.destiny(pin)
    : await catalogue.service(pin).then((service) => ({
      service,
      scenario: getScenario(service, operation.scenario),
      incarnation: { name: operation.name, ref: pin.ref, spec: valueOf(operation.spec) },
      state: valueOf(operation.state),
      references: operation.references,
      secretPaths: operation.secretPaths ??
        findSecretPaths(valueOf(operation.state), operation.hidden),
    }));
  return {
    unit: "scenario" in what ? what.scenario : what,
    orderWith: (secrets) => {
      secrets.hide(operation?.hidden ?? []);
      return {
        what,
        secrets,
        isDry,
        nowMs,
        omitted,
        tags,
        batches,
        journal: entriesOf(order.pending ?? []),
        closes: order.closes,
        isUnordered: order.pending === undefined,
        hasEarlierRules,
        input: valueOf(errand ? { params: errand.params } : input),
        hosts: membersOf(fromJson(hosts)),
        areHostsApart: isDry || operation === undefined || (batches?.maxFailures ?? 0) > 0,
      };
    },
  };
}
