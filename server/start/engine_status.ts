// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resource types in which the engine publishes its controllers and their waits. @module */

import type { StatusTypes } from "../../lib/cosi/engine/status_publisher.ts";
import {
  ControllerWait,
  LABEL_ITEM_ID,
  LABEL_ITEM_TYPE,
  LABEL_OPEN_WAIT,
} from "../../resources/system/controller_wait.ts";
import { Controller } from "../../resources/system/meta.ts";

/** `batuta ctl explain` reads them. */
export const ENGINE_STATUS_TYPES: StatusTypes = {
  controllers: Controller,
  waits: ControllerWait,
  itemTypeLabel: LABEL_ITEM_TYPE,
  itemIdLabel: LABEL_ITEM_ID,
  openLabel: LABEL_OPEN_WAIT,
};
