// SPDX-License-Identifier: AGPL-3.0-or-later

/** Saves the usage histories of clusters, so that their charts outlast a restart. @module */

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { Logger } from "../../../lib/base/log.ts";
import type { UsageRecords } from "../../../link/logs/machine_store.ts";
import { ReportSchema } from "../../../proto/gen/batuta/usage_pb.ts";
import type { Point } from "./history.ts";

/** Never throws: a full disk or a replaced key may cost a chart, but must not stop the server. */
export interface UsageArchive {
  load(key: string): Point[];
  save(key: string, points: readonly Point[]): void;
  removeExcept(keys: readonly string[]): void;
}

/** Creates the archive. */
export function createUsageArchive(records: UsageRecords, log: Pick<Logger, "warn">): UsageArchive {
  let isFailing = false;
  const attempt = <T>(work: () => T): T | undefined => {
    try {
      const result = work();
      isFailing = false;
      return result;
    } catch (error) {
      if (!isFailing) {
        log.warn("cannot read or write usage history in the machine store", { error });
      }
      isFailing = true;
    }
  };
  return {
    load: (key) =>
      attempt(() => fromBinary(ReportSchema, records.read(key) ?? new Uint8Array()))
        ?.history.map(({ $typeName: _, $unknown: __, ...point }) => point) ?? [],
    save: (key, points) =>
      attempt(() =>
        records.put(key, toBinary(ReportSchema, create(ReportSchema, { history: [...points] })))
      ),
    removeExcept: (keys) => attempt(() => records.removeExcept(keys)),
  };
}
