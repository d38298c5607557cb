// SPDX-License-Identifier: AGPL-3.0-or-later

import { AnySchema, EmptySchema } from "@bufbuild/protobuf/wkt";
import { deepStrictEqual, match } from "node:assert/strict";
import { defineResource, type ResourceType } from "../lib/cosi/resource.ts";
import { writable } from "../resources/access.ts";
import { readBy, relayedTo } from "../resources/field_policy.ts";
import {
  type Catalogues,
  checkCatalogues,
  type ControllerOutline,
  findPermissionFaults,
} from "./check_catalogue.ts";
import { ConnectionParam } from "../resources/link/join_config.ts";
import { OF_SERVER, ofProvider } from "../resources/permissions.ts";

function type(name: string, options: { written?: boolean; aliases?: string[] } = {}): ResourceType {
  return defineResource({
    type: `${name}.example.org`,
    namespace: "default",
    permissions: OF_SERVER,
    schema: EmptySchema,
    writer: options.written === true ? "clients" : "controller",
    access: options.written === true
      ? writable(EmptySchema, relayedTo("a program of theirs"))
      : "readOnly",
    display: { aliases: options.aliases ?? [] },
  });
}

const INPUT = type("Inputs", { written: true });
const OUTPUT = type("Outputs");
const SEEDED: ResourceType = { ...type("Seeds"), writer: "server/seed.ts" };

function controller(name: string, output: ResourceType, input = INPUT): ControllerOutline {
  return { name, primary: input, mapped: [], output: { type: output } };
}

/** Checks catalogues that are valid except for `change`. */
function messagesOf(change: Partial<Catalogues>): string[] {
  return checkCatalogues({
    types: [INPUT, OUTPUT],
    controllers: [controller("a.Controller", OUTPUT)],
    imported: new Map(),
    ...change,
  }).map(({ message }) => message);
}

Deno.test("checkCatalogues() accepts types with one writer each", () => {
  deepStrictEqual(messagesOf({}), []);
  const types = [INPUT, SEEDED, { ...type("Laters"), writer: "nobody" } as const];
  const imported = new Map([[SEEDED.writer, new Set([SEEDED])]]);
  deepStrictEqual(messagesOf({ types, controllers: [], imported }), []);
});

Deno.test("checkCatalogues() refuses a type that is declared twice", () => {
  deepStrictEqual(messagesOf({ types: [INPUT, OUTPUT, OUTPUT] }), [
    '"outputs.example.org" names two resource types',
  ]);
});

Deno.test("checkCatalogues() refuses an alias of two types", () => {
  const first = type("Firsts", { written: true, aliases: ["f"] });
  const second = type("Seconds", { written: true, aliases: ["f", "s"] });
  deepStrictEqual(messagesOf({ types: [INPUT, OUTPUT, first, second] }), [
    '"f" names two resource types',
  ]);
});

Deno.test("checkCatalogues() refuses two controllers of one name, and two writers of one type", () => {
  const twice = [controller("a.Controller", OUTPUT), controller("a.Controller", OUTPUT)];
  deepStrictEqual(messagesOf({ controllers: twice }), [
    '"a.Controller" names two controllers',
    '"Outputs.example.org" has the writer "controller", but it is the output of a.Controller and a.Controller',
  ]);
});

Deno.test("checkCatalogues() refuses inputs and outputs that are not catalogued", () => {
  const stray = type("Strays");
  const controllers = [
    controller("a.Controller", OUTPUT, stray),
    controller("b.Controller", stray),
  ];
  deepStrictEqual(messagesOf({ controllers }), [
    '"a.Controller" declares "Strays.example.org", which is not in resources/catalogue.ts',
    '"b.Controller" declares "Strays.example.org", which is not in resources/catalogue.ts',
  ]);
});

Deno.test("checkCatalogues() refuses an incorrectly declared writer", () => {
  const cases: readonly [type: ResourceType, isOutput: boolean, objection: string][] = [
    [OUTPUT, false, "it is the output of no controller"],
    [{ ...OUTPUT, writer: "nobody" }, true, "it is the output of a.C"],
    [INPUT, true, "it is the output of a.C"],
    [{ ...INPUT, writer: "clientsAndController" }, false, "it is the output of no controller"],
    [{ ...INPUT, writer: "nobody" }, false, "its access is writable()"],
    [{ ...OUTPUT, writer: "clients" }, false, "its access is not writable()"],
    [SEEDED, false, "no such file imports it"],
  ];
  for (const [one, isOutput, objection] of cases) {
    const controllers = isOutput ? [controller("a.C", one, one)] : [];
    deepStrictEqual(messagesOf({ types: [one], controllers }), [
      `"${one.type}" has the writer "${one.writer}", but ${objection}`,
    ]);
  }
});

Deno.test("checkCatalogues() refuses writable fields that nothing reads", () => {
  const withFields = (access: ResourceType["access"]): ResourceType => ({
    ...INPUT,
    permissions: OF_SERVER,
    schema: AnySchema,
    access,
  });
  const one = withFields(writable(AnySchema, {
    reader: readBy("a.Controller"),
    fields: { typeUrl: readBy("a.Controller"), value: readBy("b.Controller") },
  }));
  deepStrictEqual(
    messagesOf({ types: [one, OUTPUT], controllers: [controller("a.Controller", OUTPUT, one)] }),
    ['"b.Controller" does not read "Inputs.example.org", but is declared as the reader of spec.value'],
  );
  const silent = withFields({ validate: () => {} });
  deepStrictEqual(
    messagesOf({ types: [silent, OUTPUT], controllers: [controller("a.C", OUTPUT, silent)] }),
    [
      '"Inputs.example.org" has the writer "clients", but its access is not writable()',
      '"Inputs.example.org" is writable, but declares no field policy',
    ],
  );
});

Deno.test("checkCatalogues() requires permissions for every type that the API serves", () => {
  const { permissions: _, ...silent } = OUTPUT;
  const faultsOf = (change: Partial<ResourceType>) =>
    findPermissionFaults({ types: [{ ...silent, ...change }] }).map(({ message }) => message)
      .join();
  match(faultsOf({}), /does not say who reads and writes/);
  deepStrictEqual(faultsOf({ access: "hidden" }), "");
  match(
    faultsOf({ permissions: { read: "Admin", write: "Reader" } }),
    /below Operator.*cannot read it/,
  );
  match(faultsOf({ permissions: OF_SERVER, schema: ConnectionParam.schema }), /holds a secret/);
  match(faultsOf({ permissions: ofProvider("all", "write") }), /not writable.*of another provider/);
});
