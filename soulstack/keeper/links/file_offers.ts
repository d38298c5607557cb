// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the large files that the open request of an agent copies, on any Keeper instance. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { ApplyRequestSchema } from "../../../proto/gen/soul/keeper_pb.ts";
import type { Backends } from "../backends.ts";
import { nameOf, type RequestKey } from "../ledger/ledger.ts";
import type { Seal } from "../ledger/seal.ts";
import type { Link } from "../ledger/sender.ts";
import type { Pin } from "../sources/catalogue.ts";
import { fileFinder, type FindFile } from "../../ssh/streamed_files.ts";

/** The part of a stored run that names its sources. An errand has none. */
interface RunSources {
  readonly pin: Pin;
  readonly errand?: unknown;
}

export class FileOffers {
  /** The last request of each agent, so that a transfer reads the database once. */
  readonly #last = new WeakMap<Link, { readonly name: string; readonly find: FindFile }>();

  constructor(readonly backends: Backends, readonly seal: Seal) {}

  /** After an error of the database the agent asks again. An error of Git fails its task. */
  async finderFor(link: Link, key: RequestKey): Promise<FindFile> {
    const [{ sql, catalogue }, { run, sid, passage }] = [this.backends, key];
    const [name, last] = [nameOf(key), this.#last.get(link)];
    if (last?.name === name) return last.find;
    const [row] = await sql`
      select sealed_body, sealed_order from run_requests join runs on apply_id = run
      where (run, sid, passage) = (${run}, ${sid}, ${passage}) and run_requests.status = 'dispatched'`;
    if (!row?.sealed_order) return () => undefined;
    const { tasks } = fromBinary(ApplyRequestSchema, this.seal.open(name, row.sealed_body));
    const { pin, errand } = this.seal.openJson<RunSources>(`${run} order`, row.sealed_order);
    const pins = errand ? [] : [pin, ...pin.destinies];
    return async (sha256) => {
      const find = fileFinder(await Promise.all(pins.map((each) => catalogue.files(each))), tasks);
      this.#last.set(link, { name, find });
      return await find(sha256);
    };
  }
}
