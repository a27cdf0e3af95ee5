# One Halo node with its data in a volume. Build the image with ./dev container; see docs/container.md.
name: halo
services:
  halo:
    image: localhost/halo
    restart: unless-stopped
    stop_grace_period: 1m
    read_only: true
    cap_drop: [ALL]
    ports:
      - 127.0.0.1:9000:9000 # S3
      - 127.0.0.1:8080:8080 # Swift
      - 127.0.0.1:5000:5000 # Keystone
      - 127.0.0.1:9292:9292 # Glance
      - 127.0.0.1:9777:9777 # web console
    environment:
      # The console has no TLS here, so publish its port on loopback only.
      - HALO_UP_CONSOLE_ALLOW_HTTP=true
      - HALO_ADMIN__DECLARATIONS_FILE=/etc/halo-declared/storage.toml
      # These come from your shell or from .env. Halo generates the credentials that are unset.
      - HALO_UP_ACCESS_KEY
      - HALO_UP_SECRET_KEY
      - HALO_UP_ADMIN_PASSWORD
      - HALO_UP_PUBLIC_HOST
      # For the example in declared/storage.toml.
      - BACKUP_SECRET_KEY
    volumes:
      - data:/data
      - ./declared:/etc/halo-declared:ro,z
volumes:
  data:
