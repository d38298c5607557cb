#!/usr/bin/env node
// SPDX-License-Identifier: AGPL-3.0-or-later

/** The command `batuta` of the npm package. @module */

import { launch } from "./launch.js";

launch([]);
