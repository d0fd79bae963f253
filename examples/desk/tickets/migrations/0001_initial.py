"""Creates the table of tickets."""
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True
    operations = [
        migrations.CreateModel(
            name="Ticket",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("subject", models.CharField(max_length=200)),
                ("attachment", models.FileField(upload_to="")),
                ("preview", models.TextField(null=True)),
            ],
        ),
    ]
