# Runs the Batuta server. See docs/install/packages.md.
name: batuta
services:
  batuta:
    image: ${BATUTA_IMAGE:-batuta:0.7.0}
    # Load or pull the image yourself: a public image with this short name is not Batuta's.
    pull_policy: never
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    environment:
      BATUTA_STATE_KEY: ${BATUTA_STATE_KEY:?write the state key to the file .env}
    ports:
      - "8443:8443" # API and web interface
      - "8095:8095" # Kubernetes proxy
      - "8090:8090" # join requests
      - "50180:50180/udp" # WireGuard
    volumes:
      - ./batuta.yaml:/etc/batuta/batuta.yaml:ro
      - data:/var/lib/batuta
    tmpfs: [/tmp]
volumes:
  data: {}
