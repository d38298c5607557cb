// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the extra arguments of a component from any Talos version, and finds missing ones. @module */

import type { Message } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";

/** The values of each flag. */
export type ExtraArgs = Readonly<Record<string, { readonly values: readonly string[] }>>;

/** Up to Talos 1.12, a flag has one value, and the map has these field numbers. */
const FORMER_FIELDS: Readonly<Record<string, number>> = {
  APIServerConfigSpec: 7,
  ControllerManagerConfigSpec: 6,
  KubeletConfigSpec: 4,
  SchedulerConfigSpec: 3,
};

/** The extra arguments in the configuration of a component. */
export function extraArgsOf(spec: Message & { readonly extraArgs: ExtraArgs }): ExtraArgs {
  const field = FORMER_FIELDS[spec.$typeName.split(".").at(-1) ?? ""];
  const former = (spec.$unknown ?? [])
    .filter(({ no, wireType }) => no === field && wireType === WireType.LengthDelimited)
    .map(({ data }) => readEntry(new BinaryReader(data).bytes()));
  return { ...Object.fromEntries(former), ...spec.extraArgs };
}

function readEntry(bytes: Uint8Array): [flag: string, { values: string[] }] {
  const [reader, texts] = [new BinaryReader(bytes), new Map<number, string>()];
  while (reader.pos < reader.len) texts.set(reader.tag()[0], reader.string());
  return [texts.get(1) ?? "", { values: [texts.get(2) ?? ""] }];
}

/** The flags that a command lacks. Talos adds its own values to some lists, so each item is looked for. */
export function missingFlags(extraArgs: ExtraArgs, args: readonly string[]): string[] {
  const itemsOf = (values: readonly string[]): string[] =>
    values.flatMap((value) => value.split(",")).map((item) => item.trim()).filter(Boolean);
  return Object.entries(extraArgs).flatMap(([flag, { values }]) => {
    const prefix = `--${flag}=`;
    const rendered = itemsOf(
      args.flatMap((arg) => arg.startsWith(prefix) ? arg.slice(prefix.length) : []),
    );
    return itemsOf(values).every((item) => rendered.includes(item)) ? [] : flag;
  });
}
