// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that resolves names, so that no client downloads a list to find one. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import {
  type GuardedState,
  readerFor,
  type StateReader,
} from "../../../lib/cosi/remote/allowed_reads.ts";
import type { Kind } from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import { implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import { type FindResourcesRequest, NameService } from "../../../proto/gen/batuta/names_pb.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { hasMachineIds } from "../../../resources/machine/machine_ids.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { createFilteredView } from "../filtered_view.ts";
import { checkNames } from "./limits.ts";
import { MachineNames } from "./machines.ts";
import { findTarget } from "./target.ts";
import { getType, type TypeDefinition } from "./type_names.ts";

/** The dependencies of the service. */
export interface NameSource extends Required<GuardedState> {
  readonly authorizer: Pick<Authorizer, "readableScope">;
}

/** The names in a caller's view of the state. A role that may read no machine has none. */
export function readVisibleNames(visible: StateView): Promise<MachineNames> {
  return MachineNames.of(visible.snapshot(MachineStatus));
}

/** Creates the service. */
export function createNameService(source: NameSource): Service {
  const visibleTo = (caller: Caller) =>
    readVisibleNames(createFilteredView(source.authorizer, source.state, caller));
  return implementService(NameService, {
    async findMachines({ names, keepsUnknown }, call) {
      checkNames(names);
      if (keepsUnknown) {
        const machines = await visibleTo(call);
        return { ids: names.map((name) => isName(name) ? machines.find(name) ?? name : name) };
      }
      const machines = await MachineNames.of(await readerFor(source, call).list(MachineStatus));
      return { ids: names.map((name) => machines.get(name)) };
    },
    findResources: (request, call) => findResources(readerFor(source, call), request),
    async listHostNames({ ids }, call) {
      checkNames(ids);
      const names = await visibleTo(call);
      const wanted = new Set(ids);
      const machines = names.ids.filter((id) => wanted.size === 0 || wanted.has(id)).map((id) => (
        { id, hostName: names.hostNameOf(id), isUnique: names.findUniqueName(id) !== undefined }
      ));
      return { machines };
    },
  });
}

function isName(word: string): boolean {
  return parseMachineId(word) === undefined;
}

/** Answers FindResources. */
export async function findResources(
  reader: StateReader,
  { type, namespace, ids }: Omit<FindResourcesRequest, "$typeName">,
): Promise<Kind & Partial<TypeDefinition> & { ids: string[] }> {
  checkNames([type, namespace]);
  checkNames(ids);
  if (type === undefined) {
    const [name, another] = ids;
    if (name === undefined || another !== undefined) {
      throw new CodedError("invalidArgument", "Cannot find resources: pass a type, or one ID");
    }
    const ref = await findTarget(reader, name);
    return { type: ref.type, namespace: namespace ?? ref.namespace, ids: [ref.id] };
  }
  const found = await getType(reader, type, namespace);
  const kind = { type: found.type, namespace: namespace ?? found.namespace };
  const { displayType, printColumns } = found;
  return { ...kind, displayType, printColumns, ids: await resolveIds(reader, kind, ids) };
}

async function resolveIds(reader: StateReader, kind: Kind, words: string[]): Promise<string[]> {
  if (!hasMachineIds(kind) || !words.some(isName)) return words;
  const machines = await MachineNames.of(await reader.list(MachineStatus));
  // An existing ID wins over a host name, because a machine chooses its own.
  const ids = new Set((await reader.list(kind)).map(({ metadata }) => metadata.id));
  return words.map((word) => isName(word) && !ids.has(word) ? machines.find(word) ?? word : word);
}
