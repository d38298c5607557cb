// SPDX-License-Identifier: AGPL-3.0-or-later

/** Resolves host names and addresses to the UUIDs of machines, and back. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { findNearest } from "../../../lib/base/nearest.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import type { MachineStatusSpec } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import {
  findMainAddress,
  namesOfMachine,
  plainName,
} from "../../../resources/machine/machine_names.ts";
import { partialDecoder } from "../fleet/partial_decoder.ts";
import { ambiguous } from "./limits.ts";

const decode = partialDecoder(MachineStatus.schema, {
  network: { hostname: true, domainname: true, addresses: true, defaultGateways: true },
  managementAddress: true,
  cluster: "word",
});

/** The names of the machines that one caller may read. */
export class MachineNames {
  readonly #specs = new Map<string, MachineStatusSpec>();
  readonly #byName = new Map<string, Set<string>>();

  static async of(statuses: readonly RawResource[]): Promise<MachineNames> {
    const names = new MachineNames();
    for (const [at, { metadata: { id }, protoSpec }] of statuses.entries()) {
      const spec = decode(protoSpec);
      names.#specs.set(id, spec);
      for (const name of namesOfMachine(spec)) {
        names.#byName.set(name, (names.#byName.get(name) ?? new Set<string>()).add(id));
      }
      const pause = longLoops.step(at);
      if (pause !== undefined) await pause;
    }
    return names;
  }

  get ids(): string[] {
    return [...this.#specs.keys()];
  }

  /** The name that a machine reports; empty if there is none. */
  hostNameOf(id: string): string {
    return this.#specs.get(id)?.network?.hostname ?? "";
  }

  /** The host name of a machine, if it stands for no other. */
  findUniqueName(id: string): string | undefined {
    const name = this.hostNameOf(id);
    const isUnique = this.#byName.get(plainName(name))?.size === 1;
    return isUnique && parseMachineId(name) === undefined ? name : undefined;
  }

  /** The machine with this host name or address. Throws `invalidArgument` if there are several. */
  find(name: string): string | undefined {
    const ids = [...this.#byName.get(plainName(name)) ?? []];
    if (ids.length < 2) return ids[0];
    throw ambiguous(
      `${ids.length} machines are called "${name}"; use one of these UUIDs`,
      ids.map((id) => {
        const spec = this.#specs.get(id);
        const cluster = spec?.cluster ? `cluster ${spec.cluster}` : "no cluster";
        return `${id}  ${(spec && findMainAddress(spec)) ?? "no address"}, ${cluster}`;
      }),
    );
  }

  /** Like {@linkcode find}, but also takes a UUID, and throws `notFound` for an unknown name. */
  get(name: string): string {
    const found = parseMachineId(name) ?? this.find(name);
    if (found !== undefined) return found;
    const nearest = findNearest(name, this.ids.map((id) => this.hostNameOf(id)));
    const hint = nearest ? `; did you mean "${nearest}"?` : "";
    throw new CodedError(
      "notFound",
      `Cannot find machine "${name}": no machine has this name${hint}`,
    );
  }
}
