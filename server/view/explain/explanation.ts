// SPDX-License-Identifier: AGPL-3.0-or-later

/** The result of explaining a resource: a tree of statements, some of which have a reason. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import type { ControllerWaitSpec } from "../../../proto/gen/batuta/engine_pb.ts";
import type { Incident } from "../../../proto/gen/batuta/view_pb.ts";
import type { Row } from "../fleet/row.ts";

/** One statement about a resource, with its causes below it. */
export interface Explanation {
  /** Names resource types and controllers, so it is shown only in detailed output. */
  readonly text: string;
  readonly because: readonly Explanation[];
  /** The resource that the statement is about, if it differs from that of the parent. */
  readonly ref?: Ref;
  readonly isMissing?: boolean;
  readonly finding?: Finding;
}

/** A finding and the path to it from the root of its explanation. */
export interface Cause extends Finding {
  readonly ref: Ref;
  readonly path: readonly Explanation[];
  /** Set if the finding is only a symptom of this one. */
  readonly causedBy?: Cause | undefined;
}

/** A reason, with the names and times that belong to it. */
export interface Finding {
  /** The reason, with hostnames instead of UUIDs in its message. */
  readonly reason: Reason;
  /** The message without the details that differ from machine to machine. */
  readonly general: string;
  readonly machine?: Row | undefined;
  /** The other machines that the reason names. */
  readonly named?: readonly Row[];
  /** For a fault of the server: the UUIDs of the machines that it may keep from connecting. */
  readonly cutsOff?: ReadonlySet<string>;
  /** A lasting problem that is the likely cause if its machine is not ready. */
  readonly explainsUnreadiness?: boolean;
  /** It says why the git source of its cluster does not apply a commit. */
  readonly isHeldCommit?: boolean;
  readonly cluster?: string | undefined;
  readonly sinceMs?: number | undefined;
  readonly wait?: ControllerWaitSpec | undefined;
  readonly incident?: Incident | undefined;
  /** The finding is generic, and is omitted if a wait above it in the tree has a reason. */
  readonly isVague?: boolean;
}
