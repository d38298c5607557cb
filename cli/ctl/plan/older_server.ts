// SPDX-License-Identifier: AGPL-3.0-or-later

/** Explains the refusal of a server that does not know an operation yet. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { createRemoteState } from "../../../lib/cosi/remote/client.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { isLowerVersion } from "../../../lib/lang/version.ts";
import type { Channel } from "../../../lib/rpc/client.ts";
import { SysVersion } from "../../../resources/system/server.ts";

/** Throws the error of a call again, with both versions if the server is older than the client. */
export async function nameOlderServer(channel: Channel, cause: unknown): Promise<never> {
  const code = codeOf(cause);
  if (code !== "invalidArgument" && code !== "unimplemented") throw cause;
  // The call's own error matters more than a failure of this one.
  const [found] = await findResources(createRemoteState(channel), SysVersion).catch(() => []);
  const version = found?.spec.backendVersion.split("+batuta.")[1];
  if (version === undefined || !isLowerVersion(version, VERSION)) throw cause;
  throw new CodedError(
    code,
    `The server (${version}) is older than this client (${VERSION}), and may need an upgrade for this command`,
    { cause },
  );
}
