"""Hosts the closed engine. wasm/engine.h describes it, and instance.py is the place to begin."""
