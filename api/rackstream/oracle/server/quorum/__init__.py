"""Proposes, validates and signs reports."""
