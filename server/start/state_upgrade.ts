// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Opens a state written by an older release, and first backs it up so that a rollback is
 * possible.
 *
 * @module
 */

import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { VERSION } from "../../lib/base/version.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { extendStore, type Store } from "../../lib/cosi/state/store.ts";
import type { StateFiles } from "../../lib/cosi/store/backup/back_up.ts";
import type { StateKeys } from "../../lib/cosi/store/codec.ts";
import { FORMAT } from "../../lib/cosi/store/format.ts";
import { changesSince } from "../config/state_formats.ts";

interface UpgradeOptions {
  /** Absent if the state is not stored in a file. */
  readonly file: Pick<StateFiles, "kind" | "path"> | undefined;
  readonly keys: StateKeys | undefined;
  readonly log: Logger;
  /** Backs up a state that is not a file under a name, and returns the path to restore. */
  readonly backUpImage?: ((name: string, image: Image) => Promise<string>) | undefined;
}

/** A state that is not open yet. */
export interface Image {
  readonly stateFormat: number;
  readonly resources: readonly RawResource[];
}

const BACKED_UP = "server state backed up before its upgrade to this release's format";

/** Opens a store. For an older format, logs what will change and backs up the state first. */
export async function openForUpgrade(
  open: () => Promise<Store>,
  { file, keys, log, backUpImage }: UpgradeOptions,
): Promise<Store> {
  const store = await open();
  const image = await store.load().catch(async (error) => {
    await store.close();
    throw error;
  });
  const { format = FORMAT, revision } = image;
  const loaded = extendStore(store, { load: () => Promise.resolve(image) });
  if (format === FORMAT || revision === 0) return loaded;
  for (const change of changesSince(format)) {
    log.info("upgrading the state", { reason: `from format ${format} to ${FORMAT}: ${change}` });
  }
  // The name includes the revision, so that a retried start reuses its backup but a later upgrade
  // does not.
  const name = `format-${format}-revision-${revision}`;
  if (file === undefined) {
    if (backUpImage === undefined) return loaded;
    try {
      const pieces = await Array.fromAsync(image.resources);
      const path = await backUpImage(name, { stateFormat: format, resources: pieces.flat() })
        .catch(refuseUpgrade);
      log.info(BACKED_UP, {
        reason:
          `to roll back, run "batuta state restore" of this release with "${path}", and start the older release`,
      });
      const resources = ReadableStream.from(pieces);
      return extendStore(store, { load: () => Promise.resolve({ ...image, resources }) });
    } catch (error) {
      await store.close();
      throw error;
    }
  }
  // Close the store first: the backup closes a second handle of the file, which would release its
  // locks.
  await store.close();
  const directory = `${file.path}.${name}`;
  const { backUp } = await import("../../lib/cosi/store/backup/back_up.ts");
  const files = { ...file, machineStore: undefined };
  await backUp({ files, keys, directory, version: VERSION }).catch((cause) => {
    if (codeOf(cause) !== "alreadyExists") refuseUpgrade(cause);
  });
  log.info(BACKED_UP, {
    reason: `to roll back, run "batuta state restore" of the older release with "${directory}"`,
  });
  return await open();
}

function refuseUpgrade(cause: unknown): never {
  const text = "Cannot upgrade the state without a backup of it; nothing was changed";
  throw new CodedError("failedPrecondition", text, { cause });
}
