// SPDX-License-Identifier: AGPL-3.0-or-later

/** The losses that several remedies share. @module */

import type { Loss } from "./remedy.ts";

export const UNDONE: Loss = { loss: "change", loses: "that change" };

export const IF_UNDONE: Loss = { loss: "change", loses: "that change, if you undo it" };

export const MANIFEST_EDITS: Loss = {
  loss: "change",
  loses: "your own edits of those objects, which the differences show",
};

export const ONE_REBOOT: Loss = { loss: "availability", loses: "the machine, for one reboot" };

export const MAY_FAIL_AGAIN: Loss = {
  loss: "availability",
  loses: "a machine, if the change fails again",
};

export const INSTALL_DISK: Loss = {
  loss: "disk",
  loses: "the content of the install disk that the plan names",
};

export const IF_REMOVED: Loss = {
  loss: "disk",
  loses: "the local volumes of a machine that you remove or replace",
};
