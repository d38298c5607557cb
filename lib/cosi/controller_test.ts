// SPDX-License-Identifier: AGPL-3.0-or-later

/** Type-level tests: which controller declarations must compile, and which must not. @module */

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import {
  LinkStatusSpecSchema,
  MachineSpecSchema,
  MachineStatusLinkSpecSchema,
  SiderolinkSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { defineCollector } from "./collector.ts";
import type { Observation } from "./observation.ts";
import { defineController, PRIMARY_LABEL } from "./controller.ts";
import { many, one, parent } from "./inputs.ts";
import { type Plan, type PlanMany, wait } from "./plan.ts";
import type { Reader } from "./reader.ts";
import { defineResource, type Resource } from "./resource.ts";
import { testReason } from "./testing_reason.ts";

const Link = defineResource({
  type: "Links.test",
  namespace: "default",
  schema: SiderolinkSpecSchema,
  writer: "controller",
  access: "readOnly",
});
const Machine = defineResource({
  type: "Machines.test",
  namespace: "default",
  schema: MachineSpecSchema,
  writer: "controller",
  access: "readOnly",
});
const LinkStatus = defineResource({
  type: "LinkStatuses.test",
  namespace: "ephemeral",
  schema: LinkStatusSpecSchema,
  writer: "controller",
  access: "readOnly",
});
const Counter = defineResource({
  type: "MachineStatusLinks.test",
  namespace: "default",
  schema: MachineStatusLinkSpecSchema,
  writer: "controller",
  access: "readOnly",
});

interface Peer {
  readonly key: string;
}

async function gatherMachine(link: Resource<typeof Link>, reader: Reader<typeof Machine>) {
  return { machine: await reader.find(Machine, link.metadata.id) };
}

function planPeer(
  link: Resource<typeof Link>,
  { machine }: { readonly machine: Resource<typeof Machine> | undefined },
): Plan<typeof LinkStatus, Peer> {
  if (machine === undefined) return wait(testReason("machine is not registered"));
  return {
    kind: "write",
    action: { key: link.spec.nodePublicKey },
    spec: { nodeSubnet: machine.spec.managementAddress },
  };
}

Deno.test("defineController() infers primary, inputs, output and action", () => {
  const keys: string[] = [];
  const controller = defineController({
    name: "test.PeerController",
    primary: Link,
    inputs: { machine: one(Machine), counters: many(Counter, "machine") },
    output: LinkStatus,
    gather: gatherMachine, // Its reader covers only some of the declared types.
    plan: planPeer,
    act: (link, peer, { facts }) => {
      keys.push(link.spec.nodePublicKey, peer.key, facts.machine?.spec.managementAddress ?? "");
      return Promise.resolve();
    },
    finalize: (link) => Promise.resolve(void keys.push(link.metadata.id)),
  });
  strictEqual(controller.shape, "effect");
  strictEqual(controller.output.primaryLabel, undefined);
  deepStrictEqual(keys, []);
});

Deno.test("defineController() rejects undeclared types at compile time", () => {
  defineController({
    name: "test.Undeclared",
    primary: Link,
    inputs: { counter: one(Counter) },
    output: LinkStatus,
    // @ts-expect-error: Machine is read but not among the inputs.
    gather: gatherMachine,
    plan: () => wait(testReason("never")),
  });
  const Twin = defineResource({
    type: "Twins.test",
    namespace: "default",
    schema: Counter.schema,
    writer: "controller",
    access: "readOnly",
  });
  defineController({
    name: "test.UndeclaredTwin",
    primary: Link,
    inputs: { counter: one(Counter) },
    output: LinkStatus,
    gather: async (link, reader) => ({
      // @ts-expect-error: Twin only shares the schema of an input.
      twin: await reader.find(Twin, link.metadata.id),
    }),
    plan: () => wait(testReason("never")),
  });
  defineController({
    name: "test.UndeclaredInline",
    primary: Link,
    inputs: { counter: one(Counter) },
    output: LinkStatus,
    gather: async (link, reader) => ({
      counter: await reader.find(Counter, link.metadata.id),
      sibling: await reader.find(Link, "another"),
      // @ts-expect-error: Machine is read but not among the inputs.
      machine: await reader.find(Machine, link.metadata.id),
    }),
    plan: () => wait(testReason("never")),
  });
  defineController({
    name: "test.WrongOutput",
    primary: Link,
    inputs: { machine: one(Machine) },
    output: Counter,
    gather: gatherMachine,
    // @ts-expect-error: The plan writes LinkStatus, the declaration says Counter.
    plan: planPeer,
  });
  defineController({
    name: "test.WrongAction",
    primary: Link,
    inputs: { machine: one(Machine) },
    output: LinkStatus,
    gather: gatherMachine,
    // @ts-expect-error: The plan's action is a Peer, not a number.
    plan: planPeer,
    act: (_link, _action: number) => Promise.resolve(),
  });
  defineController({
    name: "test.WrongPrimary",
    // @ts-expect-error: The plan takes a Link, but the primary is a Machine.
    primary: Machine,
    output: LinkStatus,
    plan: (_link: Resource<typeof Link>) => wait(testReason("never")),
  });
  defineController({
    name: "test.WrongField",
    primary: Machine,
    output: LinkStatus,
    // @ts-expect-error: LinkStatus has no such field.
    plan: () => ({ kind: "write", spec: { noSuchField: 1 } }),
  });
  throws(
    () =>
      defineController({
        name: "test.Careless",
        primary: Link,
        output: LinkStatus,
        keepsPrimary: false,
        plan: () => wait(testReason("never")),
        act: () => Promise.resolve(),
      }),
    /must keep its primary/,
  );
});

Deno.test("defineController() sets the primary label on outputs whose ID differs from the primary's", () => {
  const many = defineController({
    name: "test.Many",
    primary: Machine,
    outputs: LinkStatus,
    plan: (machine): PlanMany<typeof LinkStatus> => ({
      kind: "write",
      outputs: new Map([["a", { spec: { nodeSubnet: machine.spec.managementAddress } }]]),
    }),
  });
  strictEqual(many.output.primaryLabel, PRIMARY_LABEL);
  const renamed = defineController({
    name: "test.Renamed",
    primary: Machine,
    output: LinkStatus,
    outputId: (machine) => `of-${machine.metadata.id}`,
    plan: (machine) => ({ kind: "write", spec: { nodeSubnet: machine.spec.managementAddress } }),
  });
  strictEqual(renamed.output.primaryLabel, PRIMARY_LABEL);
});

Deno.test("defineCollector() infers the observed value", () => {
  const collector = defineCollector({
    name: "test.Collector",
    output: LinkStatus,
    inputs: { link: one(Link) },
    observe: async function* (): AsyncGenerator<Observation<{ readonly address: string }>> {
      yield { kind: "complete" };
    },
    plan: ({ value }, { link }) =>
      link === undefined
        ? { kind: "destroy", reason: "link is gone" }
        : { kind: "write", spec: { nodeSubnet: value.address } },
  });
  strictEqual(collector.shape, "collector");
  defineCollector({
    name: "test.CollectorLabelled",
    output: LinkStatus,
    observe: async function* (): AsyncGenerator<Observation<number>> {
      yield { kind: "complete" };
    },
    // @ts-expect-error: An observed object has no labels.
    inputs: { link: parent(Link, "link") },
    plan: () => wait(testReason("never")),
  });
});
