// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps what the latest probes in each machine set could not test, for statuses and plans. @module */

import { create } from "@bufbuild/protobuf";
import { distinctMessages } from "../../base/words.ts";
import { type Controller, defineController } from "../../cosi/controller.ts";
import { type FactsOf, many, one, quiet } from "../../cosi/inputs.ts";
import type { Plan } from "../../cosi/plan.ts";
import { UntestedMachineSchema } from "../../proto/gen/batuta/verification_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import {
  ClusterProbeStatus,
  ConfigVerification,
  RebootVerification,
} from "../../resources/config/config_verification.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { isUntested, lacksBaseline } from "./results.ts";

const INPUTS = {
  changes: many(ConfigVerification, LABEL_CLUSTER),
  reboots: many(RebootVerification, LABEL_CLUSTER),
  sets: quiet(many(MachineSet, LABEL_CLUSTER)),
  current: quiet(one(ClusterProbeStatus)),
};

export function clusterProbeStatusController(): Controller {
  return defineController({
    name: "verification.ClusterProbeStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterProbeStatus,
    keepsPrimary: false,
    plan: (_cluster, facts) => planProbeStatus(facts),
  });
}

/** A set's entry stays until pods test one of its machines again. */
export function planProbeStatus(
  { changes, reboots, sets, current }: FactsOf<typeof INPUTS>,
): Plan<typeof ClusterProbeStatus> {
  const latest = [...changes, ...reboots]
    .filter(({ spec: { probes } }) =>
      probes.some(({ kind }) => kind !== "dns") && !probes.some(lacksBaseline)
    )
    .map(({ metadata: { id, labels }, spec: { probes } }) =>
      create(UntestedMachineSchema, {
        machine: id,
        machineSet: labels[LABEL_MACHINE_SET] ?? "",
        causes: distinctMessages(probes.filter(isUntested).map(({ message }) => message)),
      })
    ).sort((a, b) => a.causes.length - b.causes.length);
  const untested = sets.flatMap(({ metadata: { id } }) =>
    [...latest, ...current?.spec.untested ?? []].find(({ machineSet }) => machineSet === id) ?? []
  ).filter(({ causes }) => causes.length > 0);
  return untested.length === 0
    ? { kind: "destroy", reason: "all probes could run" }
    : { kind: "write", spec: { untested } };
}
