// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates a Machine resource for every Link. @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { LABEL_MACHINE_ADDRESS } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { originLabels } from "./provider_labels.ts";

/** Keeps each Machine in sync with its Link. */
export function machineController(): Controller {
  return defineController({
    name: "machine.MachineController",
    primary: Link,
    output: Machine,
    plan: planMachine,
  });
}

/** Derives the Machine of a Link. */
export function planMachine({ metadata, spec }: Resource<typeof Link>): Plan<typeof Machine> {
  const address = addressOf(spec.nodeSubnet);
  return {
    kind: "write",
    spec: {
      managementAddress: address,
      connected: spec.connected,
      useGrpcTunnel: spec.virtualAddrport !== "",
    },
    labels: { ...originLabels(metadata.labels), [LABEL_MACHINE_ADDRESS]: address },
  };
}

/** The address of a CIDR string, without the prefix length. */
export function addressOf(subnet: string): string {
  return subnet.split("/")[0] ?? "";
}
