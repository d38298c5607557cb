// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** A Kubernetes upgrade pulls its images while a patch reboots a machine. @module */

import { testTogether } from "./together.ts";

testTogether(["bootPatch", "kubernetes"], 40);
