// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks the engine why a controller creates no output, because it does not publish that. @module */

import { create } from "@bufbuild/protobuf";
import { specOfWait } from "../../../lib/cosi/engine/status_publisher.ts";
import { WaitRegistry } from "../../../lib/cosi/engine/waits.ts";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import type { ControllerWaitSpec } from "../../../proto/gen/batuta/engine_pb.ts";
import {
  ControllerWait,
  LABEL_ITEM_ID,
  LABEL_ITEM_TYPE,
} from "../../../resources/system/controller_wait.ts";
import type { FilteredView } from "../filtered_view.ts";

/** The part of the engine that knows the declined items. */
export interface DeclinedSource {
  readonly waits: Pick<WaitRegistry, "find">;
}

export type FindDeclined = (controller: string, id: string) => ControllerWaitSpec | undefined;

/** Finds the declined items whose waits the caller may read. */
export function declinedFinder({ waits }: DeclinedSource, visible: FilteredView): FindDeclined {
  return (controller, id) => {
    const wait = waits.find(controller, id);
    if (wait?.state !== "declined") return undefined;
    const metadata = newMetadata(ControllerWait, WaitRegistry.keyOf(controller, id));
    const labels = { [LABEL_ITEM_TYPE]: wait.type, [LABEL_ITEM_ID]: id };
    if (!visible.has({ ...metadata, labels })) return undefined;
    return create(ControllerWait.schema, specOfWait(wait));
  };
}
