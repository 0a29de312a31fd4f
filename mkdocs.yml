# The manual as a site with search: `mkdocs serve`, or `mkdocs build` into build-site/.
# It needs Debian's mkdocs and mkdocs-material, and loads nothing from other hosts.
site_name: weir
site_description: The manual of weir, a clustered event stream server
site_dir: build-site
use_directory_urls: false
strict: true
hooks:
  - tools/mkdocs_hooks.py

theme:
  name: material
  font: false
  features:
    - navigation.sections
    - navigation.top
    - search.highlight
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: indigo
      toggle: {icon: material/weather-night, name: Switch to dark colours}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: indigo
      toggle: {icon: material/weather-sunny, name: Switch to light colours}

extra_css:
  - site.css

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3

# The same pages, in the same order, as in docs/README.md. The hooks put files from outside docs/
# below repository/.
nav:
  - Index: README.md
  - Write an application:
      - Getting started: start.md
      - Concepts: concepts.md
      - Sites: sites.md
      - Jobs: jobs.md
      - Event sourcing: event-sourcing.md
      - Packages:
          - Overview: packages.md
          - Python: repository/clients/python/README.md
          - JavaScript: repository/clients/js/README.md
          - Go: repository/clients/go/README.md
          - Java: repository/clients/java/README.md
          - Rust: repository/clients/rust/README.md
          - Elixir: repository/clients/elixir/README.md
  - Run a cluster:
      - Installing: install.md
      - Operations: operations.md
      - Backups: backups.md
      - Monitoring: monitoring.md
  - Evaluate weir:
      - When to use weir: when-to-use.md
      - Consistency: consistency.md
      - Migrating: migrating.md
  - More for applications:
      - Subscriptions: subscriptions.md
      - Timers: timers.md
      - Retention: retention.md
      - Programs: programs.md
      - Serving HTTP: serving.md
      - Signed programs: signed-programs.md
      - Projections: projections.md
      - Connectors: connectors.md
      - Webhooks: webhooks.md
      - Recipes: recipes.md
      - Integrations: integrations.md
      - Redis clients: redis.md
      - MQTT: mqtt.md
  - More for operators:
      - Containers: containers.md
      - Services: services.md
      - Buckets: buckets.md
      - Archives: archives.md
      - Links between clusters: links.md
      - Upgrading: upgrading.md
      - Upgrading old versions: upgrading-old.md
      - Compatibility: compatibility.md
      - Access: access.md
      - Logins: logins.md
      - Console: console.md
      - Alarms: alarms.md
      - Recovery: recovery.md
      - A disaster drill: drill.md
  - Look up:
      - Command line: command-line.md
      - Scripts: scripts.md
      - Configuration: configuration.md
      - HTTP: http.md
      - libweir: client.md
      - A node inside an application: embedding.md
      - Protocol: protocol.md
      - Details: details.md
      - Limits: limits.md
      - Performance: performance.md
  - Internals:
      - Architecture: internals/architecture.md
      - Replication: internals/replication.md
      - Groups: internals/groups.md
      - Peer protocol: internals/peer-protocol.md
      - Simulation: internals/simulation.md
      - Decisions:
          - internals/decisions/README.md
          - internals/decisions/01-chunks.md
          - internals/decisions/02-ids-and-cursors.md
          - internals/decisions/03-write-and-sync.md
          - internals/decisions/04-recovery.md
          - internals/decisions/05-index.md
          - internals/decisions/06-header-chain.md
          - internals/decisions/07-front-ends.md
          - internals/decisions/08-backup.md
          - internals/decisions/09-numbered-events.md
          - internals/decisions/10-removals.md
          - internals/decisions/11-derived-tokens.md
          - internals/decisions/12-causal-order.md
          - internals/decisions/13-timers.md
          - internals/decisions/14-plain-produces.md
