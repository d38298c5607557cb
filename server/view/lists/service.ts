// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that answers each list of `ctl` in one call. @module */

import { implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import { ListService } from "../../../proto/gen/batuta/lists_pb.ts";
import { listClusters } from "./clusters.ts";
import { listMachines } from "./machines.ts";
import { listPatches } from "./patches.ts";
import { type ListSource, questionOf } from "./question.ts";
import { listTable } from "./resource_table.ts";
import { warningsOf } from "./warnings.ts";

/** Creates the service. */
export function createListService(source: ListSource): Service {
  return implementService(ListService, {
    listClusters: (request, call) => listClusters(questionOf(source, call), request),
    listMachines: (request, call) => listMachines(questionOf(source, call), request),
    listPatches: (request, call) => listPatches(questionOf(source, call), request, call.signal),
    listTable: (request, call) => listTable(questionOf(source, call), request),
    listHolds: ({ cluster }, call) => warningsOf(questionOf(source, call), cluster),
  });
}
