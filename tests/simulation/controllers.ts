// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test controllers for the engine simulation. They cover each kind of controller, and the engine's
 * guarantees about ordering, finalizers and outputs.
 *
 * @module
 */

import { testReason } from "../../lib/cosi/testing_reason.ts";
import {
  LinkStatusSpecSchema,
  MachineSpecSchema,
  SiderolinkSpecSchema,
  SysVersionSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { defineCollector } from "../../lib/cosi/collector.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { every, held, many, one, quiet } from "../../lib/cosi/inputs.ts";
import { type Plan, type PlanMany, wait } from "../../lib/cosi/plan.ts";
import { defineResource } from "../../lib/cosi/resource.ts";
import type { Chance } from "./chance.ts";
import type { Device } from "./device.ts";

const namespace = "default";
const writer = "controller";
const access = "readOnly";

/** The main user input. Its address is a list of letters; an empty one requests no Target. */
export const Source = defineResource({
  type: "Sources.sim",
  namespace,
  writer,
  access,
  schema: MachineSpecSchema,
});
/** A second user input, with the same ID as its Source. */
export const Extra = defineResource({
  type: "Extras.sim",
  namespace,
  writer,
  access,
  schema: SiderolinkSpecSchema,
});
/** Groups that sources belong to by their label. */
export const Group = defineResource({
  type: "Groups.sim",
  namespace,
  writer,
  access,
  schema: MachineSpecSchema,
});
/** The address of a Source that was written to the device. */
export const Target = defineResource({
  type: "Targets.sim",
  namespace,
  writer,
  access,
  schema: LinkStatusSpecSchema,
});
/** One output per address letter of a Source that has an Extra. */
export const Part = defineResource({
  type: "Parts.sim",
  namespace,
  writer,
  access,
  schema: LinkStatusSpecSchema,
});
/** An output that is derived from a Target. */
export const Derived = defineResource({
  type: "Deriveds.sim",
  namespace,
  writer,
  access,
  schema: SysVersionSpecSchema,
});
/** A unique and stable number for each Source. */
export const Port = defineResource({
  type: "Ports.sim",
  namespace,
  writer,
  access,
  schema: LinkStatusSpecSchema,
});
/** A status of an Extra whose controller puts no finalizer on the Extra. */
export const Cheap = defineResource({
  type: "Cheaps.sim",
  namespace,
  writer,
  access,
  schema: SysVersionSpecSchema,
});
/** How many sources a group has. */
export const GroupStatus = defineResource({
  type: "GroupStatuses.sim",
  namespace,
  writer,
  access,
  schema: SysVersionSpecSchema,
});
/** The value that the device reports. */
export const Seen = defineResource({
  type: "Seens.sim",
  namespace,
  writer,
  access,
  schema: SysVersionSpecSchema,
});

/** The resource types that users write. */
export const USER_TYPES = [Source, Extra, Group] as const;
/** The resource types that controllers write. */
export const OUTPUT_TYPES = [Target, Part, Derived, Port, Cheap, GroupStatus, Seen] as const;

/** Names the group of a source. */
export const GROUP = "sim/group";
/** Names the source of a part. */
const SOURCE = "sim/source";

/** Names of the controllers, which are their finalizers. */
export const NAMES = {
  device: "sim.DeviceController",
  part: "sim.PartController",
  chain: "sim.ChainController",
  port: "sim.PortController",
  cheap: "sim.CheapController",
  group: "sim.GroupController",
  seen: "sim.SeenCollector",
} as const;

/** The letters of an address. */
export function lettersOf(address: string): string[] {
  return [...new Set(address)].sort();
}

/** Declares all controllers. */
export function simulatedControllers(
  device: Device,
  chance: Chance,
  faultRate: () => number,
): Controller[] {
  return [
    deviceController(device),
    partController(),
    chainController(chance, faultRate),
    portController(),
    cheapController(),
    groupController(),
    seenCollector(device),
  ];
}

function deviceController(device: Device): Controller {
  return defineController({
    name: NAMES.device,
    primary: Source,
    output: Target,
    gather: ({ metadata }) => Promise.resolve({ present: device.values.get(metadata.id) }),
    plan: ({ spec }, { present }): Plan<typeof Target, string> => {
      const address = spec.managementAddress;
      if (address === "") return { kind: "destroy", reason: "there is no address" };
      const write = { kind: "write", spec: { linkId: address } } as const;
      return present === address ? write : { ...write, action: address };
    },
    act: ({ metadata }, address, options) => device.put(metadata.id, address, options),
    finalize: ({ metadata }, options) => device.remove(metadata.id, options),
  });
}

function partController(): Controller {
  return defineController({
    name: NAMES.part,
    primary: Source,
    inputs: { extra: held(Extra) },
    outputs: Part,
    primaryLabel: SOURCE,
    plan: ({ metadata, spec }, { extra }): PlanMany<typeof Part> => {
      if (extra === undefined) return { kind: "destroy", reason: "there is no extra" };
      return {
        kind: "write",
        outputs: new Map(
          lettersOf(spec.managementAddress).map((letter) => [
            `${metadata.id}-${letter}`,
            { spec: { linkId: `${letter}${extra.spec.lastEndpoint}` } },
          ]),
        ),
      };
    },
  });
}

function chainController(chance: Chance, faultRate: () => number): Controller {
  return defineController({
    name: NAMES.chain,
    primary: Target,
    output: Derived,
    plan: ({ spec }): Plan<typeof Derived> => ({
      kind: "write",
      spec: { backendVersion: spec.linkId },
    }),
    finalize: () => {
      if (chance.happens(faultRate())) return Promise.reject(new Error("chain broke"));
      return Promise.resolve(
        chance.happens(faultRate()) ? wait(testReason("not yet"), { retryAfterMs: 50 }) : undefined,
      );
    },
  });
}

function portController(): Controller {
  return defineController({
    name: NAMES.port,
    primary: Source,
    inputs: { own: quiet(one(Port)), all: quiet(every(Port)) },
    output: Port,
    concurrency: 1,
    plan: ({ metadata }, { own, all }): Plan<typeof Port> => {
      if (own !== undefined) return { kind: "write", spec: own.spec };
      const taken = new Set(all.map(({ spec }) => spec.linkId));
      let port = 1;
      while (taken.has(`${port}`)) port += 1;
      return { kind: "write", spec: { linkId: `${port}`, nodeSubnet: metadata.id } };
    },
  });
}

function cheapController(): Controller {
  return defineController({
    name: NAMES.cheap,
    primary: Extra,
    inputs: { source: one(Source) },
    output: Cheap,
    keepsPrimary: false,
    plan: ({ spec }, { source }): Plan<typeof Cheap> => ({
      kind: "write",
      spec: { backendVersion: `${source?.spec.managementAddress} ${spec.lastEndpoint}` },
    }),
  });
}

function groupController(): Controller {
  return defineController({
    name: NAMES.group,
    primary: Group,
    inputs: { sources: many(Source, GROUP) },
    output: GroupStatus,
    plansTeardown: true,
    plan: ({ metadata }, { sources }): Plan<typeof GroupStatus> => {
      const backendVersion = `${metadata.phase} ${sources.length}`;
      if (metadata.phase === "running") return { kind: "write", spec: { backendVersion } };
      if (sources.length === 0) return { kind: "destroy", reason: "the group is empty" };
      return { kind: "write", spec: { backendVersion }, waiting: testReason("sources are left") };
    },
  });
}

function seenCollector(device: Device): Controller {
  return defineCollector({
    name: NAMES.seen,
    output: Seen,
    inputs: { source: one(Source) },
    observe: (options) => device.observe(options),
    plan: ({ value }): Plan<typeof Seen> => ({ kind: "write", spec: { backendVersion: value } }),
  });
}
