"""Runs the engine, which wasm/engine.h describes. Start reading at instance.py."""
