# For hosts of the coven "prod": try --coven prod.
settings: { cache_seconds: 3600, log_level: warning }
