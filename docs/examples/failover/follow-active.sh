#!/bin/sh
# SPDX-License-Identifier: MPL-2.0
#
# This Source Code Form is subject to the terms of the Mozilla Public
# License, v. 2.0. If a copy of the MPL was not distributed with this
# file, You can obtain one at https://mozilla.org/MPL/2.0/.

# Points nginx at the active server, because open-source nginx has no HTTP health checks.
# Run it as a service, with the addresses of your servers.

while sleep 1; do
  for server in 192.0.2.11 192.0.2.12; do
    curl -fs -m 3 -o /dev/null --connect-to "::$server:" https://batuta.example.org:8443/readyz ||
      continue
    grep -qsF " $server;" /etc/nginx/batuta-active.conf && break
    echo "set \$batuta $server;" > /etc/nginx/batuta-active.conf
    nginx -s reload
  done
done
